package telemetry

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/network"
)

func opened(t *testing.T, c Config) *Telemetry {
	t.Helper()
	tel, err := Open(t.Context(), "tandem-test", "test", c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tel.Shutdown(t.Context()) })
	return tel
}

// ask calls the debug port's handler as if from an address. The request has ended, so that a profile returns at once.
func ask(tel *Telemetry, pattern, from string) *httptest.ResponseRecorder {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	method, path, _ := strings.Cut(strings.TrimSuffix(pattern, "{$}"), " ")
	r, w := httptest.NewRequestWithContext(ctx, method, path, nil), httptest.NewRecorder()
	r.RemoteAddr = netip.AddrPortFrom(netip.MustParseAddr(from), 40000).String()
	r.Header.Set("X-Forwarded-For", "127.0.0.1")
	tel.debugHandler().ServeHTTP(w, r)
	return w
}

func TestEachDebugPathServesOnlyItsCallers(t *testing.T) {
	const loopback, near, everyone = 0, 1, 2
	served := map[string]int{
		"GET /{$}": everyone, "GET /healthz": everyone, "GET /readyz": everyone,
		"GET /metrics":      near,
		"GET /debug/pprof/": loopback, "GET /debug/pprof/cmdline": loopback, "GET /debug/pprof/profile": loopback,
		"GET /debug/pprof/symbol": loopback, "POST /debug/pprof/symbol": loopback, "GET /debug/pprof/trace": loopback,
		"GET /debug/pprof/heap": loopback, "GET /debug/pprof/goroutine?debug=2": loopback,
	}
	remedies := map[int]string{loopback: "port-forward", near: "rights.openTo"}
	callers := map[string]int{
		"127.0.0.1": loopback, "::1": loopback, "::ffff:127.0.0.1": loopback,
		"10.1.2.3": near, "fe80::1%eth0": near, "198.51.100.7": near,
		"203.0.113.9": everyone, "2001:db8::1": everyone,
	}
	openTo := &network.Neighbours{Further: []netip.Prefix{netip.MustParsePrefix("198.51.100.0/24")}}
	for _, neighbours := range []*network.Neighbours{openTo, nil} {
		tel := opened(t, Config{Neighbours: neighbours})
		tel.SetReady(func(context.Context) error { return nil })
		for pattern := range tel.debugPaths() {
			if _, listed := served[pattern]; !listed {
				t.Errorf("decide who may call %s, and list it here", pattern)
			}
		}
		for pattern, reach := range served {
			if reach == near && neighbours == nil { // rights.mode: off
				reach = everyone
			}
			for from, distance := range callers {
				code, text := http.StatusOK, ""
				if distance > reach {
					code, text = http.StatusForbidden, remedies[reach]
				}
				if w := ask(tel, pattern, from); w.Code != code || !strings.Contains(w.Body.String(), text) {
					t.Errorf("%s from %s: %d %.200q", pattern, from, w.Code, w.Body)
				}
			}
		}
	}
}

func TestOnlyNeighboursLearnWhyAProcessIsNotReady(t *testing.T) {
	tel := opened(t, Config{Neighbours: &network.Neighbours{}})
	tel.SetReady(func(context.Context) error { return errors.New("mq-1 is silent") })
	for from, want := range map[string]string{"10.1.2.3": "mq-1 is silent\n", "203.0.113.9": "not ready\n"} {
		if w := ask(tel, "GET /readyz", from); w.Code != http.StatusServiceUnavailable || w.Body.String() != want {
			t.Errorf("from %s: %d %q", from, w.Code, w.Body)
		}
	}
}

func TestGaugesWithHiddenNamesKeepTheirTotals(t *testing.T) {
	tel := opened(t, Config{HideNames: true})
	for _, name := range []string{"lag_messages", "lag_age_seconds"} {
		gauge, _ := tel.MeterProvider.Meter("test").Int64Gauge(name)
		for group, value := range map[string]int64{"payroll": 700, "billing": 5} {
			gauge.Record(t.Context(), value,
				metric.WithAttributes(attribute.String("consumer_group", group), attribute.String("topic", "salaries")))
		}
	}
	page := ask(tel, "GET /metrics", "127.0.0.1").Body.String()
	for text, want := range map[string]bool{
		"\nlag_messages 705\n": true, "\nlag_age_seconds 700\n": true, "payroll": false, "salaries": false,
	} {
		if strings.Contains(page, text) != want {
			t.Errorf("%q is shown: %v", text, !want)
		}
	}
}
