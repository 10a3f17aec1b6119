package grpcx

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"
)

// CalledAt returns the section of a node that other nodes call at these addresses. A renewed certificate then has to
// pass Validate for each of them.
func (s TLSSection) CalledAt(addresses ...string) TLSSection {
	s.calledAt = strings.Join(addresses, " ")
	return s
}

// Watch returns a function that reads the files again, and says why a server or a client would not take them into use.
func (t TLS) Watch(server bool) (check func() error, _ error) {
	silent := slog.New(slog.DiscardHandler)
	meters, err := newInstruments(Providers{}.orDefault().MeterProvider, silent)
	if err != nil {
		return nil, err
	}
	k, err := openKeyring(t, server, silent, meters)
	if err != nil {
		return nil, err
	}
	return func() error {
		k.current()
		k.mu.Lock()
		defer k.mu.Unlock()
		return k.fault
	}, nil
}

// checkRenewal refuses files that a start would refuse, and files with which peers would refuse this end although they
// accept it now.
func (k *keyring) checkRenewal(next *tls.Config) error {
	if len(next.Certificates) == 0 || sameConfig(k.config, next) {
		return nil
	}
	for address := range strings.FieldsSeq(k.files.calledAt) {
		if err := checkCertificate(k.files.CertFile, k.files.CAFile, address); err != nil {
			return err
		}
	}
	working, renewed := chainOf(k.config), chainOf(next)
	if err := checkValidity(renewed, working); err != nil {
		return err
	}
	if k.server { // The CAs of a server sign its clients, and say nothing about its own certificate.
		return keepsUsage(working[0], renewed[0], x509.ExtKeyUsageServerAuth)
	}
	usage := x509.ExtKeyUsageClientAuth
	if k.config.RootCAs != nil && verifyFor(working, k.config.RootCAs, usage) == nil {
		return verifyFor(renewed, next.RootCAs, usage)
	}
	return keepsUsage(working[0], renewed[0], usage)
}

// chainOf returns the certificates of one end, its own first.
func chainOf(c *tls.Config) (chain []*x509.Certificate) {
	for _, der := range c.Certificates[0].Certificate {
		if parsed, err := x509.ParseCertificate(der); err == nil { // Loading the pair has parsed the first one.
			chain = append(chain, parsed)
		}
	}
	return chain
}

// checkValidity refuses a new certificate that is not valid now. An expired one that is in use must not block a new CA.
func checkValidity(renewed, working []*x509.Certificate) error {
	switch own, now := renewed[0], time.Now(); {
	case own.Equal(working[0]):
	case now.After(own.NotAfter):
		return fmt.Errorf("the certificate has expired on %s", own.NotAfter.Format(time.RFC3339))
	case now.Before(own.NotBefore):
		return fmt.Errorf("the certificate is not valid before %s", own.NotBefore.Format(time.RFC3339))
	}
	return nil
}

func keepsUsage(working, renewed *x509.Certificate, usage x509.ExtKeyUsage) error {
	allows := func(c *x509.Certificate) bool {
		return len(c.ExtKeyUsage) == 0 || slices.Contains(c.ExtKeyUsage, usage) ||
			slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
	}
	if allows(working) && !allows(renewed) {
		return fmt.Errorf("the certificate lacks the extended key usage %v", usage)
	}
	return nil
}

// verifyFor checks a chain for one usage, at the nearest time at which its first certificate is valid.
func verifyFor(chain []*x509.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage) error {
	between := x509.NewCertPool()
	for _, c := range chain[1:] {
		between.AddCert(c)
	}
	now := time.Now()
	if now.After(chain[0].NotAfter) {
		now = chain[0].NotAfter
	} else if now.Before(chain[0].NotBefore) {
		now = chain[0].NotBefore
	}
	_, err := chain[0].Verify(x509.VerifyOptions{
		Roots: roots, Intermediates: between, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage},
	})
	return err
}
