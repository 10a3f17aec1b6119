package grpcx

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/tandemlog/tandem/pkg/internal/rawsocket"
)

// maxLengthByte is the highest first byte of a frame's length. TLS and HTTP/2 begin with higher ones.
const maxLengthByte = 0x15

var (
	errPlainText = errors.New("the caller speaks plain text, this port TLS")
	errHelloSeen = errors.New("the hello was only looked at")
)

// diverting hands the connections of another protocol to ServerOptions.OtherProtocol.
type diverting struct {
	credentials.TransportCredentials
	to     func(net.Conn)
	config func() (*tls.Config, error) // nil: no TLS
	plain  bool
	meters *instruments
}

func newDiverting(o ServerOptions, creds credentials.TransportCredentials, m *instruments) diverting {
	d := diverting{TransportCredentials: creds, to: o.OtherProtocol, meters: m}
	d.plain = o.Permissive || o.TLS.takesPlain || !o.TLS.Enabled()
	if p, ok := creds.(permissive); ok {
		creds, d.config = p.TransportCredentials, sync.OnceValues(selfSigned)
	}
	if f, ok := creds.(*following); ok {
		d.config = func() (*tls.Config, error) { return f.ring.currentConfig(), nil }
	}
	return d
}

func (d diverting) Clone() credentials.TransportCredentials { return d }

func (d diverting) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, err := peek(raw) // gRPC has set the deadline of the handshake, and lifts it when this returns
	if err != nil {
		return nil, nil, err
	}
	first := conn.first[0]
	other := first <= maxLengthByte
	if first == tlsHandshake && d.config != nil {
		conn, other = offersNoProtocol(conn)
	}
	if !other {
		return d.TransportCredentials.ServerHandshake(conn)
	}
	secured, err := d.secure(conn)
	if err != nil {
		return nil, nil, err
	}
	d.to(secured)
	return nil, nil, credentials.ErrConnDispatched
}

func peek(raw net.Conn) (*peeked, error) {
	conn := &peeked{raw, make([]byte, 1)}
	_, err := io.ReadFull(raw, conn.first)
	return conn, err
}

// offersNoProtocol reads the hello of a TLS client, and returns a connection that has it still to be read.
func offersNoProtocol(conn net.Conn) (_ *peeked, none bool) {
	seen := &recording{Conn: conn}
	_ = tls.Server(seen, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		none = len(hello.SupportedProtos) == 0
		return nil, errHelloSeen
	}}).HandshakeContext(context.Background()) // the real handshake reports a broken hello
	return &peeked{conn, seen.read.Bytes()}, none
}

// recording keeps what is read, and writes nothing.
type recording struct {
	net.Conn
	read bytes.Buffer
}

func (r *recording) Read(b []byte) (int, error)  { return io.TeeReader(r.Conn, &r.read).Read(b) }
func (r *recording) Write(b []byte) (int, error) { return len(b), nil }

func (d diverting) secure(conn *peeked) (_ net.Conn, err error) {
	defer func() {
		if err != nil {
			d.meters.handshakeFailed(conn, err)
		}
	}()
	if conn.first[0] != tlsHandshake || d.config == nil {
		if !d.plain {
			return nil, errPlainText
		}
		return conn, nil
	}
	config, err := d.config()
	if err != nil {
		return nil, err
	}
	secured := tls.Server(conn, config)
	return secured, secured.HandshakeContext(context.Background()) // the connection has a deadline
}

// Secure applies the server's rules for TLS and the PROXY protocol to a connection of another protocol, from any
// listener. After an error the caller closes it.
func (s *Server) Secure(raw net.Conn) (net.Conn, error) {
	if err := raw.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, err
	}
	raw = rawsocket.Wrap(raw)
	if s.opts.ProxyProtocol {
		raw = withProxyHeader(raw)
	}
	conn, err := peek(raw)
	if err != nil {
		return nil, err
	}
	secured, err := s.other.secure(conn)
	if err != nil {
		return nil, err
	}
	return secured, raw.SetDeadline(time.Time{})
}

// settingsFrame is how an HTTP/2 server may begin. Its one setting is the default for the size of frames.
const settingsFrame = "\x00\x00\x06\x04\x00\x00\x00\x00\x00" + "\x00\x05\x00\x00\x40\x00"

// RefuseOther closes a connection that ServerOptions.OtherProtocol does not admit. It counts as a failed handshake. The
// caller gets the first bytes of a gRPC server, by which a slave at the wrong port names its mistake.
func (s *Server) RefuseOther(conn net.Conn, why error) {
	s.meters.handshakeFailed(conn, why)
	_, _ = io.WriteString(conn, settingsFrame) // The caller may have left.
	_ = conn.Close()
}

// DialOther makes a connection to host:port that the server there hands to its ServerOptions.OtherProtocol. It has the
// TLS of the Dialer's gRPC connections. A server of this process has no such port, and yields errors.ErrUnsupported.
func (d *Dialer) DialOther(ctx context.Context, addr string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil || d.network.Nodes().At(localKey(addr)) != nil {
		return nil, errors.ErrUnsupported
	}
	conn, err := d.connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	conn = rawsocket.Wrap(conn)
	files, hasTLS := d.creds.(*following)
	if !hasTLS {
		return conn, nil
	}
	config := files.ring.currentConfig().Clone()
	config.ServerName = cmp.Or(config.ServerName, host)
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // The handshake's error says more.
		return nil, err
	}
	return secured, nil
}

// CloseWrite ends only the sending half of a connection that ServerOptions.OtherProtocol or Secure has returned.
func CloseWrite(conn net.Conn) error {
	switch c := conn.(type) {
	case *peeked:
		return CloseWrite(c.Conn)
	case balancedConn:
		return CloseWrite(c.Raw())
	case *tls.Conn:
		return errors.Join(c.CloseWrite(), CloseWrite(c.NetConn()))
	case interface{ CloseWrite() error }:
		return c.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Socket returns the socket below a connection of ServerOptions.OtherProtocol or Secure, or nil if that has TLS or is no
// TCP connection of the operating system. A read of the socket misses the bytes that the connection has read ahead.
func Socket(conn net.Conn) syscall.RawConn {
	switch c := conn.(type) {
	case *peeked:
		return Socket(c.Conn)
	case balancedConn:
		return Socket(c.Raw())
	case *rawsocket.Conn:
		return Socket(c.TCPConn)
	case *net.TCPConn:
		if raw, err := c.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

// RawConn is a TCP connection with cheaper system calls. It is for Tandem's own servers; applications do not need it.
type RawConn = rawsocket.Conn

// RawConnOf is like Socket, but returns the socket as a RawConn. It also takes a bare TCP connection.
func RawConnOf(conn net.Conn) *RawConn {
	switch c := conn.(type) {
	case *peeked:
		return RawConnOf(c.Conn)
	case balancedConn:
		return RawConnOf(c.Raw())
	}
	return rawsocket.New(conn)
}
