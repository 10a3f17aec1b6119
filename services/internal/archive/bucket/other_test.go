package bucket

import (
	"crypto/x509"
	"errors"
	"path/filepath"
	"testing"
)

func TestPortable(t *testing.T) {
	here, _ := filepath.Abs("archive")
	for address, want := range map[string]string{
		"archive": here, "file:///mnt/a/": "/mnt/a", "s3://a:b@bucket": "",
		"s3://bucket/a?role=true":          "s3://bucket/a/?endpoint=127.0.0.1%3A1",
		"s3://bucket?endpoint=localhost:2": "s3://bucket/?endpoint=localhost%3A2",
	} {
		got := Config{URL: address, Getenv: func(string) string { return "127.0.0.1:1" }}.Portable()
		if got != want || got != "" && CheckURL(got) != nil {
			t.Errorf("%s: %q, want %q", address, got, want)
		}
	}
}

func TestANotedAddressCannotNameARole(t *testing.T) {
	own := Config{URL: "/own", Getenv: func(string) string { return "" }}
	if _, err := own.OpenOther("s3://bucket?endpoint=127.0.0.1:1&role=http://127.0.0.1:1"); !errors.Is(err, ErrNoCredentials) {
		t.Error(err)
	}
}

func TestAMachineWithoutCAsGetsTheBundle(t *testing.T) {
	none := x509.NewCertPool()
	bundled := orBundle(none)
	if bundled.Equal(none) || !orBundle(nil).Equal(bundled) {
		t.Error("no CA is trusted")
	}
	own := x509.NewCertPool()
	own.AddCert(&x509.Certificate{Raw: []byte("own")})
	if orBundle(own) != own {
		t.Error("the machine's CAs are replaced")
	}
}
