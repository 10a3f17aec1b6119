package pemfile

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

func encode(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func issue(t *testing.T, name string) (cert, key string) {
	t.Helper()
	public, private, _ := ed25519.GenerateKey(nil)
	c := &x509.Certificate{Subject: pkix.Name{CommonName: name}}
	der, certErr := x509.CreateCertificate(rand.Reader, c, c, public, private)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(private)
	if err := errors.Join(certErr, keyErr); err != nil {
		t.Fatal(err)
	}
	return encode("CERTIFICATE", der), encode("PRIVATE KEY", keyDER)
}

func write(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file.pem")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func wide(order unicode.Endianness, text string) string {
	text, _ = unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(text)
	return text
}

func indent(by, text string) string { return by + strings.ReplaceAll(text, "\n", "\n"+by) + "\n" }

func TestEachCertificateIsRead(t *testing.T) {
	a, key := issue(t, "a")
	b, _ := issue(t, "b")
	removed, _ := issue(t, "removed")
	for name, text := range map[string]string{
		"byte order marks":    "\ufeff" + a + "\ufeff" + b,
		"indented":            a + indent("  \t", b),
		"no-break spaces":     a + indent("\u00a0", b),
		"CRLF":                strings.ReplaceAll(a+b, "\n", "\r\n"),
		"CR":                  strings.ReplaceAll(a+b, "\n", "\r"),
		"empty lines":         strings.ReplaceAll(a+b, "\n", " \n\n"),
		"one line":            strings.ReplaceAll(a+b, "\n", " "),
		"no newline between":  strings.TrimSpace(a) + strings.TrimSpace(b),
		"a mark, no newline":  strings.TrimSpace(a) + "\ufeff" + b,
		"UTF-16":              wide(unicode.BigEndian, a+b),
		"two files in UTF-16": wide(unicode.LittleEndian, a) + wide(unicode.LittleEndian, b),
		"text between": "Front End Certificate Authority\n-------\n" + a +
			"subject=CN = front-end, O = Főtan\n" + b,
		"other blocks":         encode("EC PARAMETERS", []byte{1}) + key + a + encode("X509 CRL", []byte{1}) + b,
		"one is commented out": a + indent("# ", removed) + b,
	} {
		all, err := Authorities(write(t, text))
		if err != nil || len(all) != 2 || all[0].Subject.CommonName != "a" || all[1].Subject.CommonName != "b" {
			t.Errorf("%s: %d certificates, %v", name, len(all), err)
		}
	}
}

func TestWhatCannotBeReadIsRefusedWithItsLine(t *testing.T) {
	a, _ := issue(t, "a")
	b, _ := issue(t, "b")
	parsed, _ := pem.Decode([]byte(b))
	lines := strings.SplitAfter(b, "\n")
	body := strings.Join(lines[1:len(lines)-2], "")
	line := fmt.Sprint(1 + strings.Count(a, "\n"))
	for name, c := range map[string]struct{ text, want string }{
		"truncated":          {a + b[:100], ": a PEM block is incomplete"},
		"truncated, joined":  {a + b[:100] + "\n" + a, ": the PEM block is damaged"},
		"no first line":      {a + strings.Join(lines[1:], ""), ": a PEM block is incomplete"},
		"only base64":        {a + body, ": a PEM block is incomplete"},
		"encoded twice":      {a + base64.StdEncoding.EncodeToString([]byte(b)), ": a PEM block is incomplete"},
		"a dash is missing":  {a + b[1:], ": a PEM block is incomplete"},
		"typographic dashes": {a + strings.ReplaceAll(b, "-----", "—–"), ": a PEM block is incomplete"},
		"quoted in a mail":   {a + indent("> ", b), ": the PEM block is damaged"},
		"no base64":          {a + b[:50] + "!" + b[51:], ": the PEM block is damaged"},
		"a line is missing":  {a + lines[0] + strings.Join(lines[2:], ""), ": the certificate is not valid"},
		"another type":       {a + encode("TRUSTED CERTIFICATE", parsed.Bytes), `: a block of the type "TRUSTED`},
		"UTF-16 after UTF-8": {a + wide(unicode.LittleEndian, b), " is no text in UTF-8"},
		"UTF-8 after UTF-16": {wide(unicode.LittleEndian, a) + b, ": the encoding changes"},
		"both byte orders":   {wide(unicode.LittleEndian, a) + wide(unicode.BigEndian, b), ": the encoding changes"},
	} {
		_, err := Pool(write(t, c.text))
		if e := errdefs.As(err); e == nil || e.Field != "tls.caFile" || !strings.Contains(e.Error(), line+c.want) {
			t.Errorf("%s: %v, want line %s%s", name, err, line, c.want)
		}
	}
	if _, err := Pool(write(t, "\n")); !errors.Is(err, ErrNoCertificate) {
		t.Errorf("an empty file: %v", err)
	}
}

func TestNoDamageOfOneByteLosesACertificate(t *testing.T) {
	a, _ := issue(t, "a")
	b, _ := issue(t, "b")
	name := write(t, "")
	for i := range len(b) {
		for _, text := range []string{a + b[:i] + b[i+1:], a + b[:i] + "#" + b[i:], a + b[:max(i, len("-----B"))]} {
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			if all, err := Authorities(name); err == nil && len(all) != 2 {
				t.Fatalf("%d certificates are read of:\n%s", len(all), text)
			}
		}
	}
}

func TestKeyPairs(t *testing.T) {
	cert, key := issue(t, "a")
	between, otherKey := issue(t, "b")
	both := write(t, wide(unicode.LittleEndian, indent("  ", key+cert+between)))
	pair, err := KeyPair(both, both)
	if err != nil || len(pair.Certificate) != 2 || pair.Leaf.Subject.CommonName != "a" {
		t.Errorf("%d certificates, %v", len(pair.Certificate), err)
	}
	_, err = KeyPair(both, write(t, otherKey))
	if !strings.HasPrefix(fmt.Sprint(err), "tls.certFile: "+both+" does not go") {
		t.Errorf("another certificate's key: %v", err)
	}
	legacy := string(pem.EncodeToMemory(&pem.Block{
		Type: "RSA PRIVATE KEY", Bytes: []byte("hidden"),
		Headers: map[string]string{"Proc-Type": "4,ENCRYPTED", "DEK-Info": "AES-256-CBC,00"},
	}))
	const encrypted = ":1: the private key is encrypted with a password; decrypt it with `openssl pkey"
	for text, want := range map[string]string{
		encode("ENCRYPTED PRIVATE KEY", []byte("hidden")): encrypted,
		legacy:               encrypted,
		indent("  ", legacy): encrypted,
		encode("OPENSSH PRIVATE KEY", []byte("hidden")): ":1: the private key is not valid",
		cert:     "has no private key",
		key[:60]: ":1: a PEM block is incomplete",
	} {
		_, err := KeyPair(write(t, cert), write(t, text))
		if e := errdefs.As(err); e == nil || e.Field != "tls.keyFile" || !strings.Contains(e.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}
