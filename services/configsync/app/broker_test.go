package app

import (
	"encoding/pem"
	"net"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestCredentialsFile(t *testing.T) {
	for text, want := range map[string]remoting.Credentials{
		"accessKey: rocketmq2\nsecretKey: 12345678\n":        {AccessKey: "rocketmq2", SecretKey: "12345678"}, // RocketMQ's own tools.yml
		"accessKey: rocketmq2\n":                             {},
		"\ufeffaccessKey: a\r\nsecretKey: b\r\nother: c\r\n": {AccessKey: "a", SecretKey: "b"},
		"\xff\xfe" + strings.Join(strings.Split("accessKey: a\nsecretKey: b\n", ""), "\x00") + "\x00": {
			AccessKey: "a", SecretKey: "b",
		},
		"accessKey: a\nsecretKey: '01234567'\n":   {AccessKey: "a", SecretKey: "01234567"},
		"accessKey: a\nsecretKey: hidden\u00a0\n": {},
		"secretKey: [hidden\n":                    {},
	} {
		name := filepath.Join(t.TempDir(), "tools.yml")
		write(t, name, text)
		got, err := (&Master{CredentialsFile: name}).credentials()
		if got != want || (err == nil) != (want.AccessKey != "") {
			t.Errorf("%q: %v, %v", text, got, err)
		}
		if e := errdefs.As(err); e != nil && (e.Field != "master.credentialsFile" || strings.Contains(e.Error(), "hidden")) {
			t.Errorf("%v", err)
		}
	}
}

func TestASecretWithTwoReadingsNeedsQuotes(t *testing.T) {
	for _, secret := range []string{"01234567", "1_000", "0x1F", "1.50", "1e3", "+5", "True", ".inf"} {
		name := filepath.Join(t.TempDir(), "tools.yml")
		write(t, name, "accessKey: a\nsecretKey: "+secret+"\n")
		got, err := (&Master{CredentialsFile: name}).credentials()
		e := errdefs.As(err)
		if e == nil || !strings.Contains(e.Msg, "tools.yml:2: ") || !strings.Contains(e.Remedy, "quotes") {
			t.Errorf("%q: %v, %v", secret, got, err)
		}
	}
}

// TestTheBrokersCertificate is checked against the named CA, or else against the system's.
func TestTheBrokersCertificate(t *testing.T) {
	server, plain := httptest.NewTLSServer(nil), new(net.Dialer).DialContext
	defer server.Close()
	ca, other := filepath.Join(t.TempDir(), "ca.pem"), filepath.Join("..", "README.md")
	write(t, ca, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	for _, tc := range []struct {
		ca, host, refusal string
	}{{"", "127.0.0.1", "x509: "}, {ca, "127.0.0.1", ""}, {ca, "localhost", "not localhost"}} {
		dial, err := (&Master{TLS: true, TLSCAFile: tc.ca}).dialer(plain)
		testkit.Must(t, err)
		addr := strings.Replace(server.Listener.Addr().String(), "127.0.0.1", tc.host, 1)
		conn, err := remoting.Connect(t.Context(), dial, addr, 1<<20)
		if (err == nil) != (tc.refusal == "") {
			t.Fatalf("%+v: %v", tc, err)
		}
		if err == nil {
			_ = conn.Close()
		} else if remedy := errdefs.As(err).Remedy; !strings.Contains(err.Error(), tc.refusal) ||
			!strings.Contains(remedy, "master.tlsCaFile") || !strings.Contains(remedy, "tls.test.mode.enable=false") {
			t.Errorf("%+v: %v; %s", tc, err, remedy)
		}
	}
	if _, err := (&Master{TLS: true, TLSCAFile: other}).dialer(plain); errdefs.As(err) == nil || errdefs.As(err).Field != "master.tlsCaFile" {
		t.Errorf("no certificate in it: %v", err)
	}
}
