package bucket

import (
	"cmp"
	"crypto/x509"
	"errors"
	"io/fs"

	"golang.org/x/crypto/x509roots/fallback/bundle"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/pemfile"
)

// roots returns the CAs that a bucket's server is verified with. Only a bucket gets the bundle: Tandem's own
// connections must not begin to trust public CAs in an image that has none.
func roots(c Config) (*x509.CertPool, error) {
	const variable = "SSL_CERT_FILE"
	system, _ := x509.SystemCertPool() // It is nil if it cannot be read.
	pool := cmp.Or(system, x509.NewCertPool())
	// Go has read this file too, but skips what it cannot read. The file may be missing or empty, as for Go.
	named, err := pemfile.Authorities(c.Getenv(variable))
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, pemfile.ErrNoCertificate) {
		return nil, errdefs.As(err).WithField(variable)
	}
	for _, cert := range named {
		pool.AddCert(cert)
	}
	return orBundle(pool), nil
}

// orBundle returns the system's CAs, or Mozilla's if it has none.
func orBundle(system *x509.CertPool) *x509.CertPool {
	pool := x509.NewCertPool()
	if system != nil && !system.Equal(pool) {
		return system
	}
	for root := range bundle.Roots() {
		if cert, err := x509.ParseCertificate(root.Certificate); err == nil {
			pool.AddCertWithConstraint(cert, root.Constraint)
		}
	}
	return pool
}
