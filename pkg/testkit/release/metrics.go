package release

import (
	"io"
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/service/servicetest"
)

var label = regexp.MustCompile(`[{,](\w+)="`)

// KeepMetrics compares what services show at /metrics of their debug listeners, each name and each of its labels.
func KeepMetrics(t *testing.T, list string, listeners ...net.Addr) {
	t.Helper()
	var have []string
	for _, at := range listeners {
		for _, line := range servicetest.Metrics(t, at) {
			name := line[:strings.IndexAny(line, " {")]
			if strings.HasPrefix(name, "go_") || strings.HasPrefix(name, "process_") { // of the libraries
				continue
			}
			have = append(have, "metric "+name)
			for _, l := range label.FindAllStringSubmatch(line, -1) {
				have = append(have, "metric "+name+" by "+l[1])
			}
		}
	}
	Keep(t, list, "metric ", have)
}

// Disturb says something senseless to a port of the test's own service, and waits until it hangs up.
func Disturb(t *testing.T, addr string) {
	t.Helper()
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }() // the other end did
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, conn) // until then, however it ends
}
