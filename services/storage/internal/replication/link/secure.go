package link

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"sync"
)

const (
	// recordSize is the most that one TLS record carries.
	recordSize = 16 << 10
	// readAhead is what a slave takes from its socket at once.
	readAhead = 256 << 10
)

// Secure is a connection with TLS. It differs from a tls.Conn in three ways: a read returns all records that have
// arrived, a Sender can go on after a write timeout, and Close never waits for the peer.
type Secure struct {
	*tls.Conn
	socket *socket
	join   *bufio.Writer // puts the header of a frame into one record with its body
	unsent []byte        // encrypted, and taken from the socket's buffer
}

// Accept is the upstream's handshake on a connection whose first bytes were read already. The connection's deadline
// bounds it.
func Accept(conn net.Conn, first []byte, config *tls.Config) (*Secure, error) {
	conn = withRawCalls(conn)
	below := &socket{Conn: conn, in: bufio.NewReader(io.MultiReader(bytes.NewReader(first), conn))}
	s := &Secure{Conn: tls.Server(below, config), socket: below}
	if err := s.HandshakeContext(context.Background()); err != nil {
		return nil, err
	}
	below.collect, s.join = true, bufio.NewWriterSize(s.Conn, recordSize)
	return s, nil
}

// Connect is the slave's handshake.
func Connect(ctx context.Context, conn net.Conn, config *tls.Config) (*Secure, error) {
	conn = withRawCalls(conn)
	below := &socket{Conn: conn, in: bufio.NewReaderSize(conn, readAhead)}
	s := &Secure{Conn: tls.Client(below, config), socket: below}
	return s, s.HandshakeContext(ctx)
}

// Read implements net.Conn. A slave appends and reports once for each read, so one record at a time would be slow.
func (s *Secure) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	s.socket.noWait = true
	for err == nil && n < len(p) {
		var more int
		more, err = s.Conn.Read(p[n:])
		n += more
	}
	s.socket.noWait = false
	switch {
	case n > 0:
		return n, nil // TLS repeats every error but a timeout.
	case errors.Is(err, io.ErrUnexpectedEOF):
		return 0, io.EOF // The peer has ended within a record.
	}
	return 0, err
}

// Close implements net.Conn. Frames carry their offsets, so the peer needs no notice that nothing is missing.
func (s *Secure) Close() error { return s.socket.Close() }

// encrypt takes all parts without waiting; send writes them.
func (s *Secure) encrypt(parts net.Buffers) (total int64, err error) {
	for _, part := range parts {
		_, _ = s.join.Write(part) // Flush returns the error.
		total += int64(len(part))
	}
	return total, s.join.Flush()
}

// send writes what is encrypted until the deadline, and reports whether some of it is left.
func (s *Secure) send() (n int, more bool, err error) {
	if len(s.unsent) == 0 {
		s.unsent = s.socket.take()
	}
	n, err = s.socket.Conn.Write(s.unsent)
	s.unsent = s.unsent[n:]
	return n, len(s.unsent) > 0, err
}

// socket is what TLS reads and writes.
type socket struct {
	net.Conn
	in      *bufio.Reader
	noWait  bool // Read returns only what is in the buffer.
	collect bool // Write goes to the buffer, since TLS cannot go on after a write timeout.

	mu            sync.Mutex // The reader writes too, when it sends an alert.
	filled, taken []byte
}

func (s *socket) Read(p []byte) (int, error) {
	if s.noWait && s.in.Buffered() == 0 {
		return 0, os.ErrDeadlineExceeded
	}
	return s.in.Read(p)
}

func (s *socket) Write(p []byte) (int, error) {
	if !s.collect {
		return s.Conn.Write(p)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.filled = append(s.filled, p...)
	return len(p), nil
}

// take empties the buffer. The bytes are valid until the next take.
func (s *socket) take() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.filled, s.taken = s.taken[:0], s.filled
	return s.taken
}
