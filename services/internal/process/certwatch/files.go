package certwatch

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
)

// Files are the PEM files of one end of a TLS connection. Each name may be empty.
type Files struct {
	Cert, Key, CA string
	// NeverReloaded says that the process reads these files only when it starts.
	NeverReloaded bool

	// checkRenewal says why the end has not taken the present files into use. It may be nil.
	checkRenewal func() error
}

// FilesOfServer returns the files of a gRPC server, or of a node that uses them in both directions.
func FilesOfServer(t grpcx.TLS) Files { return filesOf(t, true) }

// FilesOfClient returns the files of a gRPC client.
func FilesOfClient(t grpcx.TLS) Files { return filesOf(t, false) }

func filesOf(t grpcx.TLS, server bool) Files {
	check, _ := t.Watch(server) // The end itself refuses to start with such files.
	return Files{Cert: t.CertFile, Key: t.KeyFile, CA: t.CAFile, checkRenewal: check}
}

// watchedFiles is the state of one set of files.
type watchedFiles struct {
	Files

	contents            [][]byte                     // the files as they were last read
	firstToExpireByFile map[string]*x509.Certificate // each file's first certificate to expire
	refusal             error                        // why the present files are not in use
}

// problemOf says why one of the files is of no use, or returns nothing. An expired CA may have signed nothing that is
// still in use, so it is no problem by itself.
func (w *watchedFiles) problemOf(file string) string {
	switch {
	case w.refusal != nil && file == cmp.Or(w.Cert, w.CA):
		return "the changed TLS files are not in use: " + strings.ToValidUTF8(w.refusal.Error(), "?")
	case file == w.Cert && time.Now().After(w.firstToExpireByFile[file].NotAfter):
		return "the certificate has expired, so new connections fail"
	}
	return ""
}

// reload reads the files again, unless the end keeps to the earlier ones.
func (w *watchedFiles) reload() {
	if w.NeverReloaded && w.contents != nil {
		return
	}
	if w.checkRenewal != nil {
		if w.refusal = w.checkRenewal(); w.refusal != nil {
			return
		}
	}
	cert, key, ca := contentOf(w.Cert), contentOf(w.Key), contentOf(w.CA)
	contents := [][]byte{cert, key, ca}
	if slices.EqualFunc(contents, w.contents, bytes.Equal) {
		return
	}
	w.contents = contents
	if _, err := tls.X509KeyPair(cert, key); w.Cert != "" && err != nil {
		return
	}
	earliest := map[string]*x509.Certificate{}
	for file, content := range map[string][]byte{w.Cert: cert, w.CA: ca} {
		if file == "" {
			continue
		}
		if earliest[file] = firstToExpire(content); earliest[file] == nil {
			return
		}
	}
	w.firstToExpireByFile = earliest
}

// contentOf returns nothing for a file that cannot be read, which is as unusable as an empty one.
func contentOf(file string) []byte {
	content, _ := os.ReadFile(file)
	return content
}

// firstToExpire returns nil if the PEM text has no certificate. A CA does not count if the text also has its renewal,
// which vouches for the same certificates.
func firstToExpire(text []byte) (first *x509.Certificate) {
	var all []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			all = append(all, c)
		}
	}
	for _, c := range all {
		renewed := c.IsCA && slices.ContainsFunc(all, func(other *x509.Certificate) bool {
			return other.NotAfter.After(c.NotAfter) && bytes.Equal(other.RawSubject, c.RawSubject) &&
				bytes.Equal(other.RawSubjectPublicKeyInfo, c.RawSubjectPublicKeyInfo)
		})
		if !renewed && (first == nil || c.NotAfter.Before(first.NotAfter)) {
			first = c
		}
	}
	return first
}
