package release

import (
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
)

var label = regexp.MustCompile(`[{,](\w+)="`)

// KeepMetrics compares what services show at /metrics of their debug listeners, each name and each of its labels.
// Some metrics appear only when a background task has begun, so it waits for those that are missing.
func KeepMetrics(t *testing.T, list string, listeners ...net.Addr) {
	t.Helper()
	released := readList(t, list)
	have := scrape(t, listeners)
	missing := func(line string) bool { return strings.HasPrefix(line, "metric ") && !slices.Contains(have, line) }
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	for began := time.Now(); slices.ContainsFunc(released, missing) && time.Since(began) < testkit.Patience; {
		<-poll.C
		have = scrape(t, listeners)
	}
	Keep(t, list, "metric ", have)
}

// scrape returns the names and labels of the services' own metrics, as lines of a release's list.
func scrape(t *testing.T, listeners []net.Addr) (have []string) {
	t.Helper()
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
	return have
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
