package monitoring

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

// monitor is the Prometheus that all scenes share, and the checks that concern them all.
type monitor struct {
	*rig.Run
	server     string
	prometheus *prometheus

	mu         sync.Mutex
	untried    []string // the alerts that no fault has been played for
	scenesLeft int      // the scenes with faults that have not been played
}

func startMonitor(ctx context.Context, shared *rig.Run, server string) *monitor {
	r, ports := &monitor{Run: shared, server: server, scenesLeft: len(scenes())}, shared.Launcher()
	r.untried = r.checkUnscaled(ctx, ports.Addr())
	r.prometheus = r.startPrometheus(ctx, filepath.Join(r.Root, "prometheus"), ports.Addr(), scale)
	r.Say("Prometheus is at http://%s; the times of its rules are divided by %d", r.prometheus.addr, speedup)
	r.Cleanup(func() {
		defer r.prometheus.process.Kill() //nolint:errcheck // nothing of it is kept
		if r.scenesLeft == 0 {
			r.None("alerts that no scene tries", r.untried)
		}
		failed := r.prometheus.failedEvaluations(ctx)
		r.Check("evaluations of rules that failed", failed, "0", failed == "0")
		r.checkList(ctx)
	})
	return r
}

// played records that a scene has waited for these alerts.
func (r *monitor) played(alerts []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.scenesLeft--
	r.untried = slices.DeleteFunc(r.untried, func(name string) bool { return slices.Contains(alerts, name) })
}

// checkUnscaled has the rules checked as they are, and returns the names of the alerts.
func (r *monitor) checkUnscaled(ctx context.Context, addr string) (alerts []string) {
	p := r.startPrometheus(ctx, filepath.Join(r.Root, "unscaled"), addr, func(text string) string { return text })
	defer p.process.Kill() //nolint:errcheck // nothing of it is kept
	rules := must.Get(p.rules(ctx))
	for _, rule := range rules {
		if rule.Type == "alerting" {
			alerts = append(alerts, rule.Name)
		}
	}
	r.Note("unscaled rules that Prometheus loads", "%d", len(rules))
	if promtool, missing := exec.LookPath("promtool"); missing == nil { // conda-forge's package lacks it
		out, failed := exec.CommandContext(ctx, promtool, "check", "config",
			filepath.Join(deployDir, "monitoring/prometheus.yaml")).CombinedOutput()
		r.Check("promtool accepts them", failed == nil, "true", failed == nil)
		if failed != nil {
			r.Say("%s", out)
		}
	}
	return alerts
}

// playFaults causes the faults of a scene on a site that has no alert, and waits for the alerts of each. It returns
// the names of those alerts.
func (s *site) playFaults(ctx context.Context, start scene) (tried []string) {
	all := start(s, ctx)
	s.watch(ctx)
	for _, f := range all {
		tried = append(tried, s.playFault(ctx, f)...)
	}
	return tried
}

func (s *site) playFault(ctx context.Context, f fault) (tried []string) {
	fires := func(alert string) bool {
		name, matchers, _ := strings.Cut(alert, " ")
		return s.prometheus.holds(ctx, `ALERTS{namespace=%q, alertstate="firing", alertname=%q, %s}`,
			s.namespace, name, matchers)
	}
	var wrong []string
	f.alerts = slices.DeleteFunc(f.alerts, func(alert string) bool {
		name, unwanted := strings.CutPrefix(alert, "no ")
		if unwanted {
			wrong = append(wrong, name)
		}
		return unwanted
	})
	if i := slices.IndexFunc(f.alerts, fires); i >= 0 {
		must.Fail("%s fires before its fault", f.alerts[i])
	}
	s.Say("%s", f.what)
	began, after := time.Now(), map[string]time.Duration{}
	f.cause()
	_ = await(ctx, "alerts", func() bool { // those that stay silent are in the table
		for _, alert := range f.alerts {
			if after[alert] == 0 && fires(alert) {
				after[alert] = time.Since(began)
			}
		}
		return len(after) == len(f.alerts)
	})
	if i := slices.IndexFunc(wrong, fires); i >= 0 {
		must.Fail("%s fires without a cause", wrong[i])
	}
	for _, alert := range f.alerts {
		found := "silent"
		if after[alert] > 0 {
			found = fmt.Sprintf("after %.0f s", after[alert].Seconds())
		}
		s.Check(alert, found, "fires", after[alert] > 0)
		tried = append(tried, strings.Fields(alert)[0])
	}
	s.showAlerts(ctx)
	return tried
}

// showAlerts prints a summary of each alert of the site, and checks that its texts could be filled in.
func (s *site) showAlerts(ctx context.Context) {
	rules := must.Get(s.prometheus.rules(ctx))
	for _, rule := range rules {
		for _, a := range rule.Alerts {
			if a.Labels["namespace"] != s.namespace || a.State != "firing" {
				continue
			}
			if text := fmt.Sprint(a.Annotations); strings.Contains(text, "<error") || strings.Contains(text, "  ") {
				must.Fail("%s lacks a value in its texts: %s", rule.Name, text)
			}
			s.Say("  %s: %s", rule.Name, a.Annotations["summary"])
			break
		}
	}
}
