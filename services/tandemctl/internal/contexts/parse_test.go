package contexts

import (
	"reflect"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	encodings "golang.org/x/text/encoding/unicode"
)

func TestFilesAsPeopleSaveThem(t *testing.T) {
	const plain = "# prod\naddr: a:1, b/[::1]:2\ntls: true\ntls-ca: my ca.pem\n"
	wide, _ := encodings.UTF16(encodings.LittleEndian, encodings.UseBOM).NewEncoder().String(plain)
	want := Context{Addr: []string{"a:1", "b/[::1]:2"}, TLS: true, TLSCA: "my ca.pem"}
	for _, text := range []string{
		plain, "\ufeff" + plain, strings.ReplaceAll(plain, "\n", "\r\n"), wide, strings.ReplaceAll(plain, ": ", ":\u00a0"),
		"---\naddr:\n  - a:1\n  - 'b/[::1]:2'\ntls: Yes  # really\ntls-ca: \"my ca.pem\"\ntls-key:",
		`{"addr": ["a:1", "b/[::1]:2"], "tls": true, "tls-ca": "my ca.pem"}`,
	} {
		if got, err := parse([]byte(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
}

func TestBadFilesSayWhatIsWrong(t *testing.T) {
	for text, want := range map[string]string{
		"":                        "addr is missing",
		"adr: a:1":                `did you mean "addr"`,
		"addr: a":                 `addr: "a" is no address`,
		"addr: http://a:1/":       "is no address",
		"addr: a:1\ntls: maybe":   "tls: maybe is neither true nor false",
		"addr: a:1\ntls-ca: [a]":  "tls-ca: [a] is not a string",
		"addr: a:1\naddr: b:1":    "line and column [2:1]",
		"addr: a:1\ntls-ca: \"ca": "line and column [2:",
	} {
		if _, err := parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("addr: a:1,b/c:2\ntls: on\ntls-ca: ca.pem\ncluster: false"))
	f.Fuzz(func(t *testing.T, raw []byte) {
		c, err := parse(raw)
		if err == nil && len(c.Addr) == 0 {
			t.Error("a context without an address")
		}
		if _, failed := yaml.Marshal(c); failed != nil {
			t.Error(failed)
		}
	})
}
