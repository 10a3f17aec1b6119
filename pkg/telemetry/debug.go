package telemetry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/tandemlog/tandem/pkg/network"
)

const (
	headerTimeout = 5 * time.Second
	readyTimeout  = 2 * time.Second
)

// DebugAddr returns where the debug listener listens, nil without one.
func (t *Telemetry) DebugAddr() net.Addr {
	if t.debug == nil {
		return nil
	}
	return t.debug.Addr()
}

// Run serves the debug listener until ctx ends, then shuts telemetry down within its budget. A collector is sent the first
// metrics at once: one that cannot be reached is news at the start.
func (t *Telemetry) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	if t.to != nil {
		wg.Go(func() { _ = t.meters.ForceFlush(ctx) }) // failures were logged
	}
	err := t.serveDebug(ctx)
	wg.Wait()
	return errors.Join(err, t.Shutdown(ctx))
}

func (t *Telemetry) serveDebug(ctx context.Context) error {
	if t.debug == nil {
		<-ctx.Done()
		return nil
	}
	srv := &http.Server{
		Handler:           t.debugHandler(),
		ReadHeaderTimeout: headerTimeout,
		ErrorLog:          slog.NewLogLogger(t.log.Handler(), slog.LevelDebug),
	}
	served := make(chan error, 1)
	go func() { served <- srv.Serve(t.debug) }()
	select {
	case err := <-served:
		return fmt.Errorf("serve debug listener: %w", err)
	case <-ctx.Done():
	}
	err := srv.Close() // a profile or scrape under way has no claim on the shutdown's budget
	if serveErr := <-served; err == nil && !errors.Is(serveErr, http.ErrServerClosed) {
		err = serveErr
	}
	if err != nil && !errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("close debug listener: %w", err)
	}
	return nil
}

// debugPaths returns the handlers of the debug port by their patterns.
func (t *Telemetry) debugPaths() map[string]http.Handler {
	say := func(text string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { answer(w, http.StatusOK, text) }
	}
	metrics := promhttp.HandlerFor(prometheus.GathererFunc(t.gather), promhttp.HandlerOpts{Registry: t.registry})
	return map[string]http.Handler{
		"GET /{$}":                 say("/metrics\n/healthz\n/readyz\n/debug/pprof/"),
		"GET /healthz":             say("ok"),
		"GET /readyz":              http.HandlerFunc(t.serveReady),
		"GET /metrics":             only(t.near.IsNear, notNear, metrics),
		"GET /debug/pprof/":        onlyLoopback(pprof.Index),
		"GET /debug/pprof/cmdline": onlyLoopback(pprof.Cmdline),
		"GET /debug/pprof/profile": onlyLoopback(pprof.Profile),
		"GET /debug/pprof/symbol":  onlyLoopback(pprof.Symbol),
		"POST /debug/pprof/symbol": onlyLoopback(pprof.Symbol),
		"GET /debug/pprof/trace":   onlyLoopback(pprof.Trace),
	}
}

func (t *Telemetry) debugHandler() http.Handler {
	mux := http.NewServeMux()
	for pattern, handler := range t.debugPaths() {
		mux.Handle(pattern, handler)
	}
	return mux
}

const (
	notNear = "Metrics are served only to private addresses and this machine's subnets. " +
		"Add your address to rights.openTo."
	notLoopback = "Profiles are served only to loopback. " +
		"Ask on the machine itself at 127.0.0.1, or through `ssh -L` or `kubectl port-forward`."
)

func onlyLoopback(next http.HandlerFunc) http.Handler {
	return only(netip.Addr.IsLoopback, notLoopback, next)
}

// only serves the callers whose address is admitted, and tells the others what to do.
func only(admits func(netip.Addr) bool, remedy string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if from := network.HostOf(r.RemoteAddr); !admits(from) {
			answer(w, http.StatusForbidden, fmt.Sprintf("The address %s is refused. %s", from, remedy))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// gather returns what /metrics shows.
func (t *Telemetry) gather() ([]*dto.MetricFamily, error) {
	all, err := t.registry.Gather()
	if !t.nameless {
		return all, err
	}
	isName := func(l *dto.LabelPair) bool { return l.GetName() == "topic" || l.GetName() == "consumer_group" }
	hasName := func(m *dto.Metric) bool { return slices.ContainsFunc(m.GetLabel(), isName) }
	var shown []*dto.MetricFamily
	for _, f := range all {
		if slices.ContainsFunc(f.GetMetric(), hasName) {
			if f.GetType() != dto.MetricType_GAUGE { // A sum of counters would fall with each deleted topic.
				continue
			}
			f.Metric = []*dto.Metric{{Gauge: &dto.Gauge{Value: new(total(f))}}}
		}
		shown = append(shown, f)
	}
	return shown, err
}

// total stands for all series of a gauge, so that its alerts still fire: the highest age, or else the sum.
func total(f *dto.MetricFamily) (value float64) {
	for _, m := range f.GetMetric() {
		if strings.HasSuffix(f.GetName(), "_seconds") {
			value = max(value, m.GetGauge().GetValue())
		} else {
			value += m.GetGauge().GetValue()
		}
	}
	return value
}

func (t *Telemetry) serveReady(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), readyTimeout)
	defer cancel()
	if err := t.Ready(ctx); err != nil {
		why := "not ready"
		if t.near.IsNear(network.HostOf(r.RemoteAddr)) { // The error may name nodes and files.
			why = err.Error()
		}
		answer(w, http.StatusServiceUnavailable, why)
		return
	}
	answer(w, http.StatusOK, "ok")
}

func answer(w http.ResponseWriter, code int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(code)
	_, _ = io.WriteString(w, text+"\n") // the client is gone
}
