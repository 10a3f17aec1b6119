package grpcx

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/pemfile"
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
	if _, err := NewDialer(ClientOptions{TLS: s.files()}); err != nil { // It reads all files.
		if e := errdefs.As(err); e != nil {
			return e.WithField(cmp.Or(e.Field, "tls.certFile"))
		}
		return err
	}
	if address == "" {
		return nil
	}
	return checkCertificate(s.CertFile, s.CAFile, address)
}

// checkCertificate checks the certificate in certFile against the CAs in caFile, where one is named, and against the host of the
// address at which others call this node. Without a certFile there is nothing to check.
// Expiry is not checked: a node must start, so that its certificate can be renewed while it runs.
func checkCertificate(certFile, caFile, address string) error {
	if certFile == "" {
		return nil
	}
	chain, err := pemfile.Chain(certFile)
	if err != nil {
		return err
	}
	if caFile != "" {
		roots, err := pemfile.Pool(caFile)
		if err != nil {
			return err
		}
		// Those who call this node check the first usage, and the nodes that it calls check the second.
		err = cmp.Or(verifyFor(chain, roots, x509.ExtKeyUsageServerAuth),
			verifyFor(chain, roots, x509.ExtKeyUsageClientAuth))
		if err != nil {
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

func hostNames(c *x509.Certificate) string {
	all := c.DNSNames
	for _, ip := range c.IPAddresses {
		all = append(all, ip.String())
	}
	return strings.Join(all, " ")
}
