package grpcx

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// issuer signs certificates.
type issuer struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	der  []byte
}

func issue(t *testing.T, c *x509.Certificate, by *issuer) *issuer {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c.SerialNumber = big.NewInt(time.Now().UnixNano())
	if c.NotAfter.IsZero() {
		c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	}
	if by == nil {
		by = &issuer{cert: c, key: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, c, by.cert, &key.PublicKey, by.key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &issuer{cert, key, der}
}

func ca(name string) *x509.Certificate {
	return &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true}
}

func file(t *testing.T, certs ...*issuer) string {
	t.Helper()
	name, data := filepath.Join(t.TempDir(), "x.pem"), []byte(nil)
	for _, c := range certs {
		data = append(data, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.der})...)
	}
	if err := os.WriteFile(name, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestCheckCertificate(t *testing.T) {
	leaf := func(usages ...x509.ExtKeyUsage) *x509.Certificate {
		return &x509.Certificate{DNSNames: []string{"node0"}, IPAddresses: []net.IP{net.IPv4(10, 0, 0, 1)}, ExtKeyUsage: usages}
	}
	expired := leaf()
	expired.NotBefore, expired.NotAfter = time.Now().Add(-10*time.Minute), time.Now().Add(-time.Minute)
	ours, theirs := issue(t, ca("ours"), nil), issue(t, ca("theirs"), nil)
	between := issue(t, ca("between"), ours)
	below := issue(t, leaf(), between)
	own := issue(t, leaf(), ours)
	trust := file(t, ours)
	for name, c := range map[string]struct {
		cert, ca, address string
		want              error
	}{
		"by name":            {file(t, own), trust, "node0:10911", nil},
		"by IP address":      {file(t, own), trust, "10.0.0.1:10911", nil},
		"no host":            {file(t, own), trust, ":10911", nil},
		"another host":       {file(t, own), trust, "node1:10911", ErrCertNotOfHost},
		"another IP address": {file(t, own), trust, "127.0.0.1:10911", ErrCertNotOfHost},
		"host, no CA":        {file(t, own), "", "node1:10911", ErrCertNotOfHost},
		"no CA":              {file(t, own), "", "node0:10911", nil},
		"another CA":         {file(t, own), file(t, theirs), "node0:10911", ErrCertNotOfCA},
		"two CAs":            {file(t, own), file(t, theirs, ours), "node0:10911", nil},
		"whole chain":        {file(t, below, between), trust, "node0:10911", nil},
		"chain with a gap":   {file(t, below), trust, "node0:10911", ErrCertNotOfCA},
		"for both ends":      {file(t, issue(t, leaf(x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth), ours)), trust, "node0:1", nil},
		"for servers only":   {file(t, issue(t, leaf(x509.ExtKeyUsageServerAuth), ours)), trust, "node0:1", ErrCertNotOfCA},
		"for clients only":   {file(t, issue(t, leaf(x509.ExtKeyUsageClientAuth), ours)), trust, "node0:1", ErrCertNotOfCA},
		"expired":            {file(t, issue(t, expired, ours)), trust, "node0:1", nil},
		"plain text":         {"", "", "node0:1", nil},
	} {
		if err := checkCertificate(c.cert, c.ca, c.address); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
	err := checkCertificate(file(t, own), trust, "node1:10911")
	if e := errdefs.As(err); e == nil || e.Field != "tls.certFile" || e.Remedy == "" || !strings.Contains(err.Error(), "node0 10.0.0.1") {
		t.Errorf("field, remedy or the names are missing: %v", err)
	}
	for name, file := range map[string]string{"missing": filepath.Join(t.TempDir(), "none"), "empty": file(t)} {
		if e := errdefs.As(checkCertificate(file, "", "node0:1")); e == nil || e.Class != errdefs.InvalidArgument || e.Field != "tls.certFile" {
			t.Errorf("%s file: %v", name, e)
		}
	}
}

func TestTLSSection(t *testing.T) {
	ours, theirs := issue(t, ca("ours"), nil), issue(t, ca("theirs"), nil)
	own := issue(t, &x509.Certificate{DNSNames: []string{"node0"}}, ours)
	good := TLSSection{CertFile: file(t, own), KeyFile: keyFile(t, own), CAFile: file(t, ours)}
	for name, c := range map[string]struct {
		change  func(*TLSSection)
		address string
		field   string // "": it is valid
	}{
		"plain text":               {func(s *TLSSection) { *s = TLSSection{} }, "node0:1", ""},
		"all three":                {func(*TLSSection) {}, "node0:1", ""},
		"alone, clients' other CA": {func(s *TLSSection) { s.CAFile = file(t, theirs) }, "", ""},
		"another CA":               {func(s *TLSSection) { s.CAFile = file(t, theirs) }, "node0:1", "tls.certFile"},
		"another host":             {func(*TLSSection) {}, "node1:1", "tls.certFile"},
		"another's key":            {func(s *TLSSection) { s.KeyFile = keyFile(t, ours) }, "", "tls.certFile"},
		"no key":                   {func(s *TLSSection) { s.KeyFile = "" }, "", "tls"},
		"no CA to ask for":         {func(s *TLSSection) { s.CAFile, s.RequireClientCert = "", true }, "", "tls.caFile"},
		"a key that is not there":  {func(s *TLSSection) { s.KeyFile += "x" }, "", "tls.keyFile"},
		"a CA that is not there":   {func(s *TLSSection) { s.CAFile += "x" }, "", "tls.caFile"},
	} {
		s := good
		c.change(&s)
		err := s.Validate(c.address)
		if e := errdefs.As(err); (err == nil) != (c.field == "") || err != nil && (e == nil || e.Class != errdefs.InvalidArgument || e.Field != c.field) {
			t.Errorf("%s: %v, want field %q", name, err, c.field)
		}
	}
}

func keyFile(t *testing.T, i *issuer) string {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(i.key)
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Join(t.TempDir(), "x.key")
	if err := os.WriteFile(name, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestARenewalIsCheckedLikeAStart(t *testing.T) {
	leaf := func(change func(*x509.Certificate)) *x509.Certificate {
		c := &x509.Certificate{DNSNames: []string{"node0"}}
		change(c)
		return c
	}
	validFrom := func(from time.Duration) func(*x509.Certificate) {
		return func(c *x509.Certificate) {
			c.NotBefore, c.NotAfter = time.Now().Add(from), time.Now().Add(from+time.Minute)
		}
	}
	only := func(usage x509.ExtKeyUsage) func(*x509.Certificate) {
		return func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{usage} }
	}
	ours, theirs, same := issue(t, ca("ours"), nil), issue(t, ca("theirs"), nil), func(*x509.Certificate) {}
	for name, c := range map[string]struct {
		renewed   *issuer
		refusedBy string
	}{
		"a good one":       {issue(t, leaf(same), ours), ""},
		"only for servers": {issue(t, leaf(only(x509.ExtKeyUsageServerAuth)), ours), "node client"},
		"only for clients": {issue(t, leaf(only(x509.ExtKeyUsageClientAuth)), ours), "node server"},
		"expired":          {issue(t, leaf(validFrom(-10*time.Minute)), ours), "node server client"},
		"not yet valid":    {issue(t, leaf(validFrom(10*time.Minute)), ours), "node server client"},
		"without the host": {issue(t, leaf(func(c *x509.Certificate) { c.DNSNames = nil }), ours), "node"},
		"of another CA":    {issue(t, leaf(same), theirs), "node client"},
	} {
		for _, end := range []string{"node", "server", "client"} {
			working := issue(t, leaf(same), ours)
			s := TLSSection{CertFile: file(t, working), KeyFile: keyFile(t, working), CAFile: file(t, ours)}
			if end == "node" {
				s = s.CalledAt("node0:10911")
			}
			accept, connect, err := s.Configs(slog.New(slog.DiscardHandler))
			check, failure := s.TLS().Watch(end != "client")
			err = errors.Join(err, failure,
				os.Rename(file(t, c.renewed), s.CertFile), os.Rename(keyFile(t, c.renewed), s.KeyFile))
			if err != nil {
				t.Fatal(err)
			}
			inUse, refuses := accept(), strings.Contains(c.refusedBy, end)
			if end == "client" {
				inUse = connect()
			}
			if keeps := inUse.Certificates[0].Leaf.Equal(working.cert); keeps != refuses || (check() != nil) != refuses {
				t.Errorf("%s, at a %s: the working one stays: %t; the report is %v", name, end, keeps, check())
			}
		}
	}
}
