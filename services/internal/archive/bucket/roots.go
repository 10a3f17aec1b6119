package bucket

import (
	"crypto/x509"
	"sync"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// roots returns the CAs that a bucket's server is verified with. Only a bucket gets the bundle: Tandem's own
// connections must not begin to trust public CAs in an image that has none.
var roots = sync.OnceValue(func() *x509.CertPool {
	system, _ := x509.SystemCertPool() // It is nil if it cannot be read.
	return orBundle(system)
})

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
