package grpcx

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"net"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/protosniff"
)

// tlsHandshake is the first byte that a TLS client sends.
const tlsHandshake = 0x16

// serverCredentials returns the credentials that o.TLS and o.Permissive ask for.
func serverCredentials(o ServerOptions, m *instruments) (credentials.TransportCredentials, error) {
	creds, err := transportCredentials(o.TLS, true, o.Log, m)
	switch {
	case err != nil || !o.Permissive && !o.TLS.takesPlain:
		return creds, err
	case o.TLS.takesPlain: // Clients that speak TLS must have their certificates already, where they are required.
	case o.TLS.RequireClientCert:
		return nil, errdefs.Invalid("tls.requireClientCert", "has no effect on a port that also takes plain text")
	case !o.TLS.Enabled():
		config, err := selfSigned()
		if err != nil {
			return nil, err
		}
		creds = credentials.NewTLS(config)
	}
	return permissive{creds, protosniff.Credentials(m.handshakeFailed)}, nil
}

// selfSigned serves clients that insist on TLS and verify no certificate.
func selfSigned() (*tls.Config, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make a key: %w", err)
	}
	cert := &x509.Certificate{
		Subject: pkix.Name{CommonName: "localhost"}, DNSNames: []string{"localhost"},
		NotBefore: time.Now().AddDate(0, 0, -1), NotAfter: time.Now().AddDate(10, 0, 0),
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("make a certificate: %w", err)
	}
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}, nil
}

// permissive chooses between TLS and plain text by the first byte of a connection.
type permissive struct {
	credentials.TransportCredentials
	plain credentials.TransportCredentials
}

func (p permissive) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn := &peeked{raw, make([]byte, 1)}
	if _, err := io.ReadFull(raw, conn.first); err != nil { // gRPC has set the deadline of the handshake
		return nil, nil, err
	}
	if conn.first[0] == tlsHandshake {
		return p.TransportCredentials.ServerHandshake(conn)
	}
	return p.plain.ServerHandshake(conn)
}

func (p permissive) Clone() credentials.TransportCredentials { return p }

// peeked is a connection whose first bytes were read already.
type peeked struct {
	net.Conn
	first []byte
}

func (p *peeked) Read(b []byte) (int, error) {
	if len(p.first) == 0 {
		return p.Conn.Read(b)
	}
	n := copy(b, p.first)
	p.first = p.first[n:]
	return n, nil
}
