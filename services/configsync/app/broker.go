package app

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"

	"github.com/goccy/go-yaml"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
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
	var file struct {
		AccessKey string `yaml:"accessKey"`
		SecretKey string `yaml:"secretKey"`
	}
	if yaml.Unmarshal(data, &file) != nil || file.AccessKey == "" || file.SecretKey == "" { // The parser's error would show the secret.
		return remoting.Credentials{}, errdefs.Invalid(key, "%s has no accessKey and secretKey, as RocketMQ's tools.yml", m.CredentialsFile)
	}
	return remoting.Credentials(file), nil
}

// dialer connects to the broker.
func (m *Master) dialer(plain remoting.Dial) (remoting.Dial, error) {
	if !m.TLS {
		return plain, nil
	}
	// RocketMQ's clients check no certificate unless configured to (tls.client.authServer), and a broker without one makes its own.
	c := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: m.TLSCAFile == ""}
	if m.TLSCAFile != "" {
		pem, err := os.ReadFile(m.TLSCAFile)
		if err != nil {
			return nil, errdefs.Invalid("master.tlsCaFile", "cannot be read").Wrap(err)
		}
		if c.RootCAs = x509.NewCertPool(); !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, errdefs.Invalid("master.tlsCaFile", "%s has no certificate", m.TLSCAFile)
		}
	}
	return withTLS(plain, c), nil
}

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
			return nil, err
		}
		return conn, nil
	}
}
