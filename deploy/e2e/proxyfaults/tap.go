package proxyfaults

import (
	"bufio"
	"encoding/binary"
	"io"
	"regexp"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
)

// http2Preface begins each connection of gRPC.
const http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

var (
	// bodies finds the message bodies of the scene once in a request.
	bodies = regexp.MustCompile(`(` + windowTopic + `|` + plainTopic + `) [a-z-]+ \d+ `)
	// classicIDs finds message ids in encoded properties.
	classicIDs = regexp.MustCompile("UNIQ_KEY\x01([0-9A-F]+)")
)

// tap reads what passes the links of the scene once. Its methods may be called concurrently.
type tap struct {
	mu   sync.Mutex
	ids  map[message][]string // of each request of a client
	puts int                  // messages from proxies to storages
}

func (t *tap) note(body []byte, id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ids == nil {
		t.ids = map[message][]string{}
	}
	m := steady.Identify(body)
	t.ids[m] = append(t.ids[m], id)
}

// requests returns the message id in each request that has carried a message.
func (t *tap) requests(m message) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.ids[m])
}

// addPuts returns the new count.
func (t *tap) addPuts(n int) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.puts += n
	return t.puts
}

// readProxy reads a connection from a proxy to a storage, which is one of gRPC or a lane. It may miss a body whose
// beginning is divided between two reads.
func (t *tap) readProxy(conn io.Reader) {
	for piece := make([]byte, 64<<10); ; {
		n, err := conn.Read(piece)
		if t.addPuts(len(bodies.FindAll(piece[:n], -1))); err != nil {
			return
		}
	}
}

// readClient reads a connection of either protocol from a client to a proxy.
func (t *tap) readClient(conn io.Reader) {
	in := bufio.NewReader(conn)
	if first, _ := in.Peek(3); string(first) != http2Preface[:3] {
		t.readClassic(in)
		return
	}
	eachGRPCMessage(in, func(b []byte) {
		var send v2.SendMessageRequest
		_ = proto.Unmarshal(b, &send) // the requests of other methods have no such body
		for _, m := range send.GetMessages() {
			if bodies.Match(m.GetBody()) {
				t.note(m.GetBody(), m.GetSystemProperties().GetMessageId())
			}
		}
	})
}

func (t *tap) readClassic(in io.Reader) {
	for {
		header, size, err := remoting.ReadHeader(in, fileSize)
		if err != nil {
			return
		}
		body := make([]byte, size)
		if _, err := io.ReadFull(in, body); err != nil {
			return
		}
		// A batch has the properties of its messages in its body, and a single send in the field i.
		ids := classicIDs.FindAllStringSubmatch(string(body)+header.Field("i"), -1)
		for i, one := range bodies.FindAll(body, len(ids)) {
			t.note(one, ids[i][1])
		}
	}
}

// eachGRPCMessage calls f with each message that the caller of a connection sends, whatever its method.
func eachGRPCMessage(in *bufio.Reader, f func([]byte)) {
	const dataFrame, prefix = 0, 5
	partial := map[uint32][]byte{}       // by stream
	_, _ = in.Discard(len(http2Preface)) // the next read fails too
	for {
		var header [9]byte
		if _, err := io.ReadFull(in, header[:]); err != nil {
			return
		}
		payload := make([]byte, binary.BigEndian.Uint32(header[:])>>8)
		if _, err := io.ReadFull(in, payload); err != nil {
			return
		}
		if header[3] != dataFrame {
			continue
		}
		stream := binary.BigEndian.Uint32(header[5:])
		b := append(partial[stream], payload...)
		for len(b) >= prefix {
			end := prefix + int(binary.BigEndian.Uint32(b[1:]))
			if end > len(b) {
				break
			}
			f(b[prefix:end])
			b = b[end:]
		}
		if partial[stream] = b; len(b) == 0 {
			delete(partial, stream)
		}
	}
}
