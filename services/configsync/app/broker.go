package app

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/pemfile"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/services/internal/aclimport"
)

// credentials reads the user that the broker knows this node by.
func (m *Master) credentials() (remoting.Credentials, error) {
	const key = "master.credentialsFile"
	if m.CredentialsFile == "" {
		return remoting.Credentials{}, nil
	}
	data, err := os.ReadFile(m.CredentialsFile)
	if err != nil {
		return remoting.Credentials{}, errdefs.Invalid(key, "cannot be read").Wrap(err)
	}
	user, err := aclimport.ReadCredentials(m.CredentialsFile, data)
	if e := errdefs.As(err); e != nil {
		return user, errdefs.Invalid(key, "%s", e.Msg).Wrap(e.Cause).WithRemedy("%s", e.Remedy)
	}
	return user, err
}

// dialer connects to the broker.
func (m *Master) dialer(plain remoting.Dial) (remoting.Dial, error) {
	if !m.TLS {
		return plain, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if m.TLSCAFile != "" {
		var err error
		if c.RootCAs, err = pemfile.Pool(m.TLSCAFile); err != nil {
			return nil, errdefs.As(err).WithField("master.tlsCaFile")
		}
	}
	return withTLS(plain, c), nil
}

var errBrokerCertificate = remoting.ErrUnreachable.WithMsg("the RocketMQ broker's certificate is not trusted").
	WithRemedy("name its authority in master.tlsCaFile, and use a host in master.address that the certificate names. " +
		"By default, RocketMQ makes a throw-away certificate at each start: give it a lasting one with " +
		"tls.test.mode.enable=false, tls.server.certPath and tls.server.keyPath")

// withTLS does what tls.Dialer does, which takes only the system's connections.
func withTLS(plain remoting.Dial, c *tls.Config) remoting.Dial {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		raw, err := plain(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		named := c.Clone()
		named.ServerName, _, _ = net.SplitHostPort(addr) // the dial has checked it
		conn := tls.Client(raw, named)
		if err := conn.HandshakeContext(ctx); err != nil {
			_ = raw.Close() // the other error says more
			if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
				return nil, errBrokerCertificate.With("address", addr).Wrap(err)
			}
			return nil, err
		}
		return conn, nil
	}
}
