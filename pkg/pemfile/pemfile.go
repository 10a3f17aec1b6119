package pemfile

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/textfile"
)

// ErrUnusable is each error of this package. Its field is tls.certFile, tls.keyFile or tls.caFile.
var ErrUnusable = errdefs.New(errdefs.InvalidArgument, "TLS_FILES", "the TLS files cannot be used")

// ErrNoCertificate is the cause of ErrUnusable for a file without any certificate.
var ErrNoCertificate = errors.New("the file has no certificate in PEM")

const maxFile = 16 << 20

// file is a file's name with the setting that names it.
type file struct{ setting, name string }

// block is a PEM block with the line at which it begins.
type block struct {
	*pem.Block
	line int
}

func (f file) refuse(line int, format string, args ...any) *errdefs.Error {
	return ErrUnusable.WithField(f.setting).WithMsg("%s:%d: %s", f.name, line, fmt.Sprintf(format, args...))
}

func (f file) unusable(cause error) *errdefs.Error {
	return ErrUnusable.WithField(f.setting).WithMsg("%s cannot be read", f.name).Wrap(cause)
}

var (
	comment    = regexp.MustCompile(`(?m)^[ \t]*#.*`)
	wholeBlock = regexp.MustCompile(`(?s)-----BEGIN ([^-\n]+)-----(.*?)(-----END [^-\n]+-----)`)
	lineBreak  = regexp.MustCompile(`[\s\p{Zs}]*\n[\s\p{Zs}]*`)
	// remnant matches what is left of a damaged block: a part of its first or last line, or its base64.
	remnant = regexp.MustCompile(`-----[BE]|(?i:\p{Pd}{2} ?(BEGIN|END)\b)|(BEGIN|END)\W+CERTIFICATE|` +
		`\b(MI[GHI]|LS0t)[A-Za-z0-9+/]{56}`)
	// foreignDashes matches a block's dashes in a part of a UTF-16 file that has another encoding.
	foreignDashes = regexp.MustCompile(`[\x{2d2d}\x{2d00}]{2}`)
	// withoutCertificate matches the types of the blocks that may stand beside certificates.
	withoutCertificate = regexp.MustCompile(`(KEY|PARAMETERS|CRL|REQUEST)$`)
)

// blocks returns all blocks of the file. pem.Decode passes over what it cannot read, so it gets one block at a time.
func (f file) blocks() (all []block, _ error) {
	const remedy = "copy it again, from its line -----BEGIN to its line -----END"
	text, err := textfile.Read(f.name, maxFile)
	if unopened, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, ErrUnusable.WithField(f.setting).WithMsg("cannot be read").Wrap(unopened).
			WithRemedy("name a PEM file that this user may read")
	} else if err != nil {
		return nil, f.unusable(err)
	}
	if at := foreignDashes.FindStringIndex(text); at != nil {
		return nil, f.refuse(textfile.LineAt(text, at[0]), "the encoding changes").
			WithRemedy("save each part as UTF-8, and join the parts again")
	}
	text = comment.ReplaceAllString(text, "")
	for line := 1; ; {
		between, at := text, wholeBlock.FindStringSubmatchIndex(text)
		if at != nil {
			between = text[:at[0]]
		}
		if left := remnant.FindStringIndex(between); left != nil {
			line += strings.Count(between[:left[0]], "\n")
			return nil, f.refuse(line, "a PEM block is incomplete").WithRemedy(remedy)
		}
		if at == nil {
			return all, nil
		}
		line += strings.Count(between, "\n")
		kind, body, end := text[at[2]:at[3]], text[at[4]:at[5]], text[at[6]:at[7]]
		unindented := lineBreak.ReplaceAllString("\n"+body+"\n", "\n")
		decoded, _ := pem.Decode([]byte("-----BEGIN " + kind + "-----" + unindented + end))
		if decoded == nil || strings.Contains(body, "-----") {
			return nil, f.refuse(line, "the PEM block is damaged or incomplete").WithRemedy(remedy)
		}
		all = append(all, block{decoded, line})
		line, text = line+strings.Count(body, "\n"), text[at[1]:]
	}
}

func (f file) certificates() (all []*x509.Certificate, _ error) {
	blocks, err := f.blocks()
	if err != nil {
		return nil, err
	}
	for _, b := range blocks {
		if withoutCertificate.MatchString(b.Type) {
			continue
		}
		if b.Type != "CERTIFICATE" {
			return nil, f.refuse(b.line, "a block of the type %.40q cannot be used", b.Type).
				WithRemedy("convert it to the type CERTIFICATE, with `openssl x509` or `openssl pkcs7 -print_certs`")
		}
		c, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			return nil, f.refuse(b.line, "the certificate is not valid").Wrap(err).
				WithRemedy("replace it, or remove it")
		}
		all = append(all, c)
	}
	if len(all) == 0 {
		return nil, f.unusable(ErrNoCertificate).WithRemedy("name a file that has a line -----BEGIN CERTIFICATE-----")
	}
	return all, nil
}

func (f file) privateKey() (block, error) {
	blocks, err := f.blocks()
	if err != nil {
		return block{}, err
	}
	for _, b := range blocks {
		if b.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(b.Headers["Proc-Type"], "ENCRYPTED") {
			return block{}, f.refuse(b.line, "the private key is encrypted with a password").
				WithRemedy("decrypt it with `openssl pkey -in %s -out plain.key`, and name that file", f.name)
		}
		if strings.HasSuffix(b.Type, "PRIVATE KEY") {
			return b, nil
		}
	}
	return block{}, f.unusable(errors.New("the file has no private key in PEM")).
		WithRemedy("name a file that has a line such as -----BEGIN PRIVATE KEY-----")
}

// Chain returns the certificates of one end of a connection, in the order of the file.
func Chain(certFile string) ([]*x509.Certificate, error) {
	return file{"tls.certFile", certFile}.certificates()
}

// Authorities returns the certificates of a file of CAs.
func Authorities(caFile string) ([]*x509.Certificate, error) {
	return file{"tls.caFile", caFile}.certificates()
}

// Pool returns the certificates of a file of CAs as a pool.
func Pool(caFile string) (*x509.CertPool, error) {
	all, err := Authorities(caFile)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, c := range all {
		pool.AddCert(c)
	}
	return pool, nil
}

// KeyPair returns a chain of certificates with the private key of its first one. Both may be in one file.
func KeyPair(certFile, keyFile string) (tls.Certificate, error) {
	chain, err := Chain(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	f := file{"tls.keyFile", keyFile}
	key, err := f.privateKey()
	if err != nil {
		return tls.Certificate{}, err
	}
	var encoded []byte
	for _, c := range chain {
		encoded = append(encoded, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	pair, err := tls.X509KeyPair(encoded, pem.EncodeToMemory(key.Block))
	switch {
	case err == nil:
		return pair, nil
	case strings.Contains(err.Error(), "does not match"):
		return pair, ErrUnusable.WithField("tls.certFile").
			WithMsg("%s does not go with the key in %s", certFile, keyFile).Wrap(err).
			WithRemedy("name a certificate and its own key, and put that certificate first in its file")
	}
	return pair, f.refuse(key.line, "the private key is not valid").Wrap(err).
		WithRemedy("name a key in the format PKCS#8, PKCS#1 or SEC 1")
}
