package replication

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/replication/link"
)

// Errors of a link's encryption.
var (
	// ErrTLSRequired: one end requires TLS, and the other has none.
	ErrTLSRequired = errdefs.New(errdefs.FailedPrecondition, "TLS_REQUIRED", "only one end of the link has TLS, and requires it").
			WithRemedy("set ha.tls: prefer on all storages of the group first, and then ha.tls: require")
	// ErrHandshake: the slave and its upstream did not agree on TLS.
	ErrHandshake = errdefs.New(errdefs.Unavailable, "TLS_HANDSHAKE", "the TLS handshake with the upstream failed").
			WithRemedy("check that tls.caFile has signed both certificates, and that the upstream's names its haAdvertise")
)

// TLS says whether links with other Tandem storages are encrypted. The zero value is plain text.
type TLS struct {
	// Config returns this end's settings for one handshake; nil: no TLS.
	Config func() *tls.Config
	// Required refuses a Tandem storage without TLS. RocketMQ's slaves have none, and are not concerned.
	Required bool
}

// readOpening reads how a connection begins, inside TLS if it begins with that.
func (m *Master) readOpening(conn net.Conn) (net.Conn, firstBytes, badReason) {
	deadline := time.Now().Add(m.o.Housekeeping)
	f, bad := readFirst(conn, deadline)
	if bad != badTLS || m.o.TLS.Config == nil {
		return conn, f, bad
	}
	_ = conn.SetWriteDeadline(deadline) // The handshake fails on a closed connection.
	secure, err := link.Accept(conn, f.bytes[:], m.o.TLS.Config())
	if err != nil {
		return conn, f, badHandshake
	}
	if f, bad = readFirst(secure, deadline); bad == badNone && !f.tandem {
		bad = badToken
	}
	f.secure = true
	return secure, f, bad
}

// connect dials the upstream, with TLS where that was agreed.
func (s *Slave) connect(ctx context.Context, a StreamArgs) (net.Conn, error) {
	if !a.TLS && s.o.TLS.Required || a.TLS && s.o.TLS.Config == nil {
		return nil, ErrTLSRequired.With("address", a.Addr)
	}
	conn, err := s.dial(ctx, a.Addr)
	if err != nil || !a.TLS {
		return conn, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	config := s.o.TLS.Config().Clone()
	config.ServerName, _, _ = net.SplitHostPort(a.Addr) // The address was dialed, so it has this form.
	secure, err := link.Connect(ctx, conn, config)
	if err != nil {
		_ = conn.Close() // Nothing was sent on it.
		return nil, ErrHandshake.Wrap(err).With("address", a.Addr)
	}
	return secure, nil
}
