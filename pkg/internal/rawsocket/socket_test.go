package rawsocket

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/testkit"
)

// end is one end of a connection over loopback.
type end struct {
	*Conn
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
		e.Conn = New(e.conn)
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

func TestErrorsAreThoseOfATCPConnection(t *testing.T) {
	near, far := connected(t)
	testkit.Must(t, near.SetReadDeadline(time.Now()))
	_, want := near.conn.Read(make([]byte, 1))
	if _, err := near.Read(make([]byte, 1)); !os.IsTimeout(err) || err.Error() != want.Error() {
		t.Errorf("got %v, want %v", err, want)
	}
	testkit.Must(t, near.SetWriteDeadline(time.Now().Add(200*time.Millisecond)))
	n, err := near.Write(make([]byte, 64<<20))
	if n == 0 || !os.IsTimeout(err) || far.ReadFull(make([]byte, n)) != nil {
		t.Errorf("a write that timed out returned %d and %v", n, err)
	}
	testkit.Must(t, errors.Join(near.SetLinger(0), near.Close()))
	_, err = far.Read(make([]byte, 1))
	testkit.WantError(t, err, syscall.ECONNRESET)
	_, err = near.Write([]byte{1})
	testkit.WantError(t, err, net.ErrClosed)
}

// lender reports each buffer that comes back.
type lender chan struct{}

func (lender) Get(size int) *[]byte { return new(make([]byte, size)) }
func (l lender) Put(*[]byte)        { l <- struct{}{} }

func TestAWaitingReadHoldsNoBufferAndEndsWithClose(t *testing.T) {
	near, far := connected(t)
	returned, ended := make(lender, 16), make(chan error)
	go func() {
		_, _, err := near.ReadOnReady(8, returned)
		ended <- err
	}()
	<-returned
	testkit.Must(t, errors.Join(near.WriteAll([]byte("abc")), near.Close()))
	testkit.WantError(t, <-ended, net.ErrClosed)
	if b, n, err := far.ReadOnReady(8, returned); err != nil || string((*b)[:n]) != "abc" {
		t.Errorf("read %d bytes: %v", n, err)
	}
}
