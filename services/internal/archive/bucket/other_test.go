package bucket

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/testkit"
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

func TestNoCertificateOfTheNamedFileIsSkipped(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	server.Close()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	file := filepath.Join(t.TempDir(), "ca.crt")
	c := Config{Getenv: func(name string) string { return map[string]string{"SSL_CERT_FILE": file}[name] }}
	if _, err := roots(c); err != nil {
		t.Errorf("the chart names a file that may be missing: %v", err)
	}
	testkit.Must(t, os.WriteFile(file, []byte("\ufeff  "+ca), 0o600))
	pool, err := roots(c)
	testkit.Must(t, err)
	if _, err := server.Certificate().Verify(x509.VerifyOptions{Roots: pool}); err != nil {
		t.Error(err)
	}
	testkit.Must(t, os.WriteFile(file, []byte(ca+ca[:100]), 0o600))
	if _, err := roots(c); err == nil || !strings.HasPrefix(err.Error(), "SSL_CERT_FILE: "+file+":") {
		t.Errorf("a truncated certificate: %v", err)
	}
}

// A presigned address is only computed, so this test makes no request.
func TestANamedEndpointOfAWSIsKept(t *testing.T) {
	const ordinary, dualStack = "s3.eu-west-1.amazonaws.com", "s3.dualstack.eu-west-1.amazonaws.com"
	for _, tc := range []struct{ variable, value, want string }{
		{"AWS_ENDPOINT_URL", ordinary, ordinary},
		{"AWS_ENDPOINT_URL", dualStack, dualStack},
		{"AWS_USE_DUALSTACK_ENDPOINT", "false", ordinary},
		{"AWS_USE_DUALSTACK_ENDPOINT", "", dualStack},
	} {
		env := map[string]string{"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b", tc.variable: tc.value}
		b, err := Open(Config{URL: "s3://bucket?region=eu-west-1", Getenv: func(name string) string { return env[name] }})
		if err != nil {
			t.Fatal(err)
		}
		s := Once(b).(*s3)
		s.transport.DialContext = func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
		got, err := s.core.PresignedGetObject(t.Context(), "bucket", "a", time.Minute, nil)
		if err != nil || got.Host != "bucket."+tc.want {
			t.Errorf("%+v: %v, %v", tc, got, err)
		}
	}
}

func TestOnlyEncryptedCallsToSTSUseTheProxy(t *testing.T) {
	usual := http.ProxyURL(&url.URL{Host: "127.0.0.1:1"})
	for _, tc := range []struct {
		scheme, tokenFile string
		proxied           bool
	}{{"https", "token", true}, {"http", "token", false}, {"https", "", false}} {
		choose := proxyOfRole(func(string) string { return tc.tokenFile }, usual)
		if got, err := choose(&http.Request{URL: &url.URL{Scheme: tc.scheme}}); (got != nil) != tc.proxied || err != nil {
			t.Errorf("%+v: %v, %v", tc, got, err)
		}
	}
}
