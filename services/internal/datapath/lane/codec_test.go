package lane

import (
	"bytes"
	"context"
	"encoding/hex"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// memoryConn is a connection whose peer has sent all its bytes already.
type memoryConn struct {
	net.Conn
	in  io.Reader
	out io.Writer
}

func (c memoryConn) Read(p []byte) (int, error)     { return c.in.Read(p) }
func (c memoryConn) Write(p []byte) (int, error)    { return c.out.Write(p) }
func (memoryConn) SetWriteDeadline(time.Time) error { return nil }
func (memoryConn) Close() error                     { return nil }

var exampleHead = readHead{kind: kindGetRecords, timeout: time.Second, added: 3}

// serve returns the answers to the reads that a proxy has sent, up to the first one that is malformed.
func serve(sent []byte) []byte {
	var answers bytes.Buffer
	lane := newConn(memoryConn{in: bytes.NewReader(sent), out: &answers})
	handle := func(_ context.Context, r *Read) {
		if r.WantsRecords {
			copy(r.Buffer(2+r.Added), "hi")
			r.AddRecord(2, 2+r.Added)
		}
		r.Answer(&storagev1.GetResponse{NextQueueOffset: 1}, nil)
	}
	for r, err := new(Read), error(nil); err == nil; {
		err = r.serveNext(context.Background(), lane, handle)
	}
	return answers.Bytes()
}

func TestThePageHasTheRealBytes(t *testing.T) {
	page, err := os.ReadFile("FORMAT.md")
	testkit.Must(t, err)
	read := readFrame(t, exampleHead, &storagev1.GetRequest{Topic: "t"})
	for _, b := range [][]byte{[]byte(greeting), read, serve(read)} {
		if !strings.Contains(string(page), "\n"+hex.EncodeToString(b)+"\n") {
			t.Errorf("the page lacks %x", b)
		}
	}
}

const exampleRead = "\x00\x00\x00\x0a\x03\x00\x00\x03\xe8\x00\x03\x0a\x01t"

func FuzzReadsAtTheStorage(f *testing.F) {
	f.Add([]byte(exampleRead + exampleRead))
	f.Fuzz(func(t *testing.T, sent []byte) {
		const largestAnswer = 32 + maxAdded
		if answers := serve(sent); len(answers) > len(sent)/(lengthSize+readHeadSize)*largestAnswer {
			t.Errorf("%d bytes get answers of %d bytes", len(sent), len(answers))
		}
	})
}

func FuzzAnswersAtTheProxy(f *testing.F) {
	answer := serve([]byte(exampleRead))
	for n := range len(answer) + 1 {
		f.Add(answer[:n])
	}
	f.Add([]byte("\x00\x00\x00\x03\x00\x08\x05"))
	f.Fuzz(func(t *testing.T, answer []byte) {
		const maxBytes = 4 << 10
		lane := readLane{conn: newConn(memoryConn{in: bytes.NewReader(answer), out: io.Discard})}
		allocated, resp := 0, new(storagev1.GetResponse)
		placement := &Placement{Buffer: func(size int) []byte {
			allocated += size
			return make([]byte, size)
		}}
		refusal, failure := lane.read(t.Context(), exampleHead, new(storagev1.GetRequest), resp, placement, maxBytes)
		if allocated > maxBytes+maxRecords*(exampleHead.added+1) {
			t.Errorf("the answer has taken %d bytes", allocated)
		}
		if refusal == nil && failure == nil && allocated > len(answer) {
			t.Errorf("an answer of %d bytes has yielded records of %d bytes", len(answer), allocated)
		}
	})
}
