package cli

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/spawn"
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
