package certwatch

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/pemfile"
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
	contents := [][]byte{contentOf(w.Cert), contentOf(w.Key), contentOf(w.CA)}
	if slices.EqualFunc(contents, w.contents, bytes.Equal) {
		return
	}
	w.contents = contents
	earliest := map[string]*x509.Certificate{}
	if w.Cert != "" {
		if _, err := pemfile.KeyPair(w.Cert, w.Key); err != nil {
			return
		}
	}
	for _, file := range []string{w.Cert, w.CA} {
		if file == "" {
			continue
		}
		all, err := pemfile.Chain(file)
		if err != nil {
			return
		}
		earliest[file] = firstToExpire(all)
	}
	w.firstToExpireByFile = earliest
}

// contentOf returns nothing for a file that cannot be read, which is as unusable as an empty one.
func contentOf(file string) []byte {
	content, _ := os.ReadFile(file)
	return content
}

// firstToExpire does not count a CA beside its renewal, which vouches for the same certificates.
func firstToExpire(all []*x509.Certificate) (first *x509.Certificate) {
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
