package grpcx

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"net"
	"os"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Errors of a certificate that the other nodes would refuse; the metadata names the files.
var (
	ErrCertNotOfCA = errdefs.New(errdefs.InvalidArgument, "CERT_NOT_OF_CA", "the certificate does not come from the CA by which the nodes of a group check each other").
			WithField("tls.certFile").WithRemedy("set certFile to a certificate that caFile's CA has signed, for servers and for clients, or add its CA to caFile on all nodes")
	ErrCertNotOfHost = errdefs.New(errdefs.InvalidArgument, "CERT_NOT_OF_HOST", "the certificate does not name the host at which the other nodes call this one").
				WithField("tls.certFile")
)

// TLSSection is `tls` in the configuration of a service: for its gRPC port, and for its calls to other nodes.
type TLSSection struct {
	CertFile          string `yaml:"certFile"`
	KeyFile           string `yaml:"keyFile"`
	CAFile            string `yaml:"caFile"`
	RequireClientCert bool   `yaml:"requireClientCert"`
	// Mode is TLSRequire, TLSAccept or TLSDial; empty: TLSRequire.
	Mode string `yaml:"mode"`

	calledAt string // has the addresses of CalledAt, with spaces between them
}

// The modes of a node with TLS files, in the order in which a running cluster goes through them.
const (
	TLSAccept  = "accept"  // It takes TLS and plain text, and calls others in plain text.
	TLSDial    = "dial"    // It takes both, and calls others by TLS.
	TLSRequire = "require" // It speaks only TLS.

	// TLSModeDoc describes the key tls.mode.
	TLSModeDoc = "require (or empty): only TLS; for a rolling change, accept: take plain text too, and call in plain text; " +
		"dial: take both, and call by TLS"
)

// TLS is what servers and clients are made with.
func (s TLSSection) TLS() TLS {
	files := s.files()
	files.dialsPlain = strings.EqualFold(s.Mode, TLSAccept)
	files.takesPlain = files.dialsPlain || strings.EqualFold(s.Mode, TLSDial)
	return files
}

func (s TLSSection) files() TLS {
	return TLS{
		CertFile: s.CertFile, KeyFile: s.KeyFile, CAFile: s.CAFile, RequireClientCert: s.RequireClientCert,
		calledAt: s.calledAt,
	}
}

// Configs reads the files for another protocol than gRPC. Each function returns the settings of its end for one
// handshake, from the files as they are then. Callers must not change them.
func (s TLSSection) Configs(log *slog.Logger) (server, client func() *tls.Config, err error) {
	meters, err := newInstruments(Providers{}.orDefault().MeterProvider, log) // The gRPC port counts failed reloads.
	if err != nil {
		return nil, nil, err
	}
	accepting, err := openKeyring(s.files(), true, log, meters)
	if err != nil {
		return nil, nil, err
	}
	calling, err := openKeyring(s.files(), false, log, meters)
	if err != nil {
		return nil, nil, err
	}
	return accepting.currentConfig, calling.currentConfig, nil
}

// Validate checks that the files can be read and go together, and that other nodes, which call this one at address, will take the
// certificate. Empty: there are none. The error names the key.
func (s TLSSection) Validate(address string) error {
	switch mode := strings.ToLower(s.Mode); {
	case mode == "" || mode == TLSRequire:
	case mode != TLSAccept && mode != TLSDial:
		return errdefs.Invalid("tls.mode", "%q is none of %s, %s and %s", s.Mode, TLSAccept, TLSDial, TLSRequire)
	case s.CertFile == "":
		return errdefs.Invalid("tls.mode", "is %s, and there is no certificate", mode).WithRemedy("set certFile and keyFile")
	}
	if err := s.files().Validate(true); err != nil {
		return err
	}
	for _, file := range []struct{ key, name string }{
		{"tls.certFile", s.CertFile}, {"tls.keyFile", s.KeyFile}, {"tls.caFile", s.CAFile},
	} {
		if file.name == "" {
			continue
		}
		f, err := os.Open(file.name)
		if err != nil {
			return errdefs.Invalid(file.key, "cannot be read").Wrap(err)
		}
		_ = f.Close() // nothing was written
	}
	_, err := NewDialer(ClientOptions{TLS: s.files()}) // it reads all of them
	if err == nil && address != "" {
		err = checkCertificate(s.CertFile, s.CAFile, address)
	}
	if e := errdefs.As(err); e != nil {
		return e.WithField("tls.certFile")
	}
	return err
}

// checkCertificate checks the certificate in certFile against the CAs in caFile, where one is named, and against the host of the
// address at which others call this node. Without a certFile there is nothing to check.
// Expiry is not checked: a node must start, so that its certificate can be renewed while it runs.
func checkCertificate(certFile, caFile, address string) error {
	if certFile == "" {
		return nil
	}
	chain, err := readChain(certFile)
	if err != nil {
		return err
	}
	if caFile != "" {
		if err := verifyChain(chain, caFile); err != nil {
			return ErrCertNotOfCA.Wrap(err).With("cert_file", certFile).With("ca_file", caFile)
		}
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil || host == "" {
		return nil //nolint:nilerr // the name by which others call the node is not known
	}
	if chain[0].VerifyHostname(host) != nil {
		return ErrCertNotOfHost.With("host", host).With("cert_file", certFile).With("names", cmp.Or(hostNames(chain[0]), "none")).
			WithRemedy("have a certificate issued that names %s (subject alternative name), or set the node's address to a name that this one has", host)
	}
	return nil
}

// readChain returns the certificates of a file, the node's own first.
func readChain(name string) (chain []*x509.Certificate, err error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, errdefs.Invalid("tls.certFile", "cannot be read").Wrap(err)
	}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, errdefs.Invalid("tls.certFile", "%s holds a certificate that cannot be read", name).Wrap(err)
		}
		chain = append(chain, c)
	}
	if len(chain) == 0 {
		return nil, errdefs.Invalid("tls.certFile", "%s holds no certificate in PEM", name)
	}
	return chain, nil
}

// verifyChain checks the chain as a caller of this node does, and as a node that this one calls does.
func verifyChain(chain []*x509.Certificate, caFile string) error {
	data, err := os.ReadFile(caFile)
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(data)
	return cmp.Or(verifyFor(chain, roots, x509.ExtKeyUsageServerAuth), verifyFor(chain, roots, x509.ExtKeyUsageClientAuth))
}

func hostNames(c *x509.Certificate) string {
	all := c.DNSNames
	for _, ip := range c.IPAddresses {
		all = append(all, ip.String())
	}
	return strings.Join(all, " ")
}
