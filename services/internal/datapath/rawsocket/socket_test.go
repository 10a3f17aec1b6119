package rawsocket

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/testkit"
)

// end is one end of a connection over loopback.
type end struct {
	*Socket
	conn *net.TCPConn
}

func connected(t *testing.T) (near, far end) {
	t.Helper()
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	testkit.Must(t, err)
	defer func() { _ = ln.Close() }()
	near.conn, err = net.DialTCP("tcp", nil, ln.Addr().(*net.TCPAddr))
	testkit.Must(t, err)
	far.conn, err = ln.AcceptTCP()
	testkit.Must(t, err)
	for _, e := range []*end{&near, &far} {
		raw, err := e.conn.SyscallConn()
		testkit.Must(t, err)
		e.Socket = New(raw)
		t.Cleanup(func() { _ = e.conn.Close() })
	}
	return near, far
}

// divide returns more pieces than one system call takes, some of them empty.
func divide(b []byte, random *rand.Rand) (pieces [][]byte) {
	for len(b) > 0 {
		n := min(len(b), random.IntN(4)*random.IntN(2000))
		pieces, b = append(pieces, b[:n]), b[n:]
	}
	return pieces
}

func TestAllPiecesArriveInOrder(t *testing.T) {
	near, far := connected(t)
	sent, got, random := make([]byte, 16<<20), make([]byte, 16<<20), rand.New(rand.NewPCG(1, 1))
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	pieces, written := divide(sent, random), make(chan error, 1)
	go func() { written <- errors.Join(near.WriteAll(pieces...), near.conn.Close()) }()
	testkit.Must(t, errors.Join(far.ReadFull(divide(got, random)...), <-written))
	if !bytes.Equal(got, sent) || !bytes.Equal(slices.Concat(pieces...), sent) {
		t.Error("the bytes, or the caller's list, have changed")
	}
	_, err := far.Read(got)
	testkit.WantError(t, err, io.EOF)
}

func TestOnlyAWriteThatWaitsMeetsTheDeadline(t *testing.T) {
	near, far := connected(t)
	chunk, taken := make([]byte, 1<<20), 0
	for n := 1; n > 0; taken += n {
		n = near.TryWrite(chunk)
	}
	testkit.Must(t, near.conn.SetWriteDeadline(time.Now().Add(10*time.Millisecond)))
	testkit.WantError(t, near.WriteAll(slices.Repeat([][]byte{chunk}, 64)...), os.ErrDeadlineExceeded)
	if taken == 0 || far.ReadFull(make([]byte, taken)) != nil {
		t.Errorf("the %d bytes that were taken at once do not arrive", taken)
	}
}
