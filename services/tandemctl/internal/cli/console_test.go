package cli

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestConsoleRefusesWrongFlags(t *testing.T) {
	s := clienttest.Start(t, clienttest.Options{})
	for args, want := range map[string]string{
		"--listen 8080":                           `--listen "8080" is not host:port`,
		"--host https://tandem.example":           "is not a host name",
		"--https-cert c.pem":                      "must be given together",
		"--https-cert /none --https-key k":        "/none",
		"--allow topics,reset":                    `"reset" is no action`,
		"--listen 127.0.0.1:0 --otlp-listen 4317": `--otlp-listen "4317" is not host:port`,
		"--open-to office":                        `--open-to: "office" is neither`,
		"--addr no-port":                          "no-port",
	} {
		if r := ctl(t, s.Addr(), "", strings.Fields("console "+args)...); r.code != 2 || !strings.Contains(r.err, want) {
			t.Errorf("%s: %+v", args, r)
		}
	}
}

func TestConsoleStartsWhileAllNodesAreDown(t *testing.T) {
	ports := spawn.NewPorts()
	defer ports.Release()
	port, err := ports.Take(1)
	if err != nil {
		t.Fatal(err)
	}
	out, _, stop := startCtl(t, spawn.Loopback(port), "console", "--listen", "127.0.0.1:0")
	defer stop()
	out.waitFor(t, "read-only")
	for page := ""; !strings.Contains(page, "not reached"); { // a request waits for the first try to connect
		resp, err := http.Get(regexp.MustCompile(`http://\S+`).FindString(out.String()))
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		page = string(body)
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s", resp.Status, page)
		}
	}
	if code := stop(); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

func TestConsoleServesARenewedCertificate(t *testing.T) {
	served, renewed := servicetest.SelfSigned(t), servicetest.SelfSigned(t)
	out, _, stop := startCtl(t, clienttest.Start(t, clienttest.Options{}).Addr(),
		"console", "--listen", "127.0.0.1:0", "--https-cert", served+".crt", "--https-key", served+".key")
	defer stop()
	out.waitFor(t, "read-only")
	addr := regexp.MustCompile(`https://([^/]+)`).FindStringSubmatch(out.String())[1]
	wantCertificateOfFile := func() {
		t.Helper()
		text, err := os.ReadFile(served + ".crt")
		testkit.Must(t, err)
		trusted := x509.NewCertPool()
		trusted.AppendCertsFromPEM(text)
		dialer := tls.Dialer{Config: &tls.Config{RootCAs: trusted, MinVersion: tls.VersionTLS12}}
		conn, err := dialer.DialContext(t.Context(), "tcp", addr)
		testkit.Must(t, err)
		testkit.Must(t, conn.Close())
	}
	wantCertificateOfFile()
	for _, ending := range []string{".crt", ".key"} {
		testkit.Must(t, os.Rename(renewed+ending, served+ending))
	}
	wantCertificateOfFile()
}
