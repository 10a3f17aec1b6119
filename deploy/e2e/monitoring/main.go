package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/cluster"
)

// run is the flags, and what all sites share.
type run struct {
	*rig.Run
	server     string
	scenes     []string
	prometheus *prometheus

	mu       sync.Mutex // guards outcomes
	outcomes []outcome
}

// outcome says whether an alert has fired for its fault.
type outcome struct {
	scene, alert string
	after        time.Duration // 0: it has not
}

// onCluster are the scenes that share the site of startCluster.
func onCluster() []string { return []string{"healthy", "rolling", "outage"} }

func main() {
	r := &run{Run: rig.New("monitoring")}
	all := append(onCluster(), slices.Sorted(maps.Keys(scenes()))...)
	flag.StringVar(&r.server, "prometheus", "prometheus", "the Prometheus server")
	chosen := rig.ScenesFlag("all", all...)
	r.Main(func(ctx context.Context) {
		r.scenes = chosen()
		r.Stage("", func(ports *cluster.Launcher) { r.play(ctx, ports, slices.Equal(r.scenes, all)) })
	})
}

func (r *run) play(ctx context.Context, ports *cluster.Launcher, complete bool) {
	alerts := r.checkUnscaled(ctx, ports.Addr())
	r.prometheus = r.startPrometheus(ctx, filepath.Join(r.Root, "prometheus"), ports.Addr(), scale)
	defer r.prometheus.process.Kill() //nolint:errcheck // nothing of it is kept
	r.Say("Prometheus is at http://%s; the times of its rules are divided by %d", r.prometheus.addr, speedup)
	large := &site{run: r, namespace: "cluster"}
	played := errors.Join(must.Try(func() { r.playScenes(ctx, large) }), large.close())
	slices.SortStableFunc(r.outcomes, func(a, b outcome) int { return strings.Compare(a.scene, b.scene) })
	for _, o := range r.outcomes {
		found := "silent"
		if o.after > 0 {
			found = fmt.Sprintf("after %.0f s", o.after.Seconds())
		}
		r.Check(o.scene+": "+o.alert, found, "fires", o.after > 0)
		alerts = slices.DeleteFunc(alerts, func(name string) bool { return name == strings.Fields(o.alert)[0] })
	}
	must.Do(played) // only now, so that the table has the alerts of the other scenes
	if complete {
		r.None("alerts that no scene tries", alerts)
	}
	failed := r.prometheus.failedEvaluations(ctx)
	r.Check("evaluations of rules that failed", failed, "0", failed == "0")
	r.checkList(ctx)
}

// checkUnscaled has the rules checked as they are, and returns the names of the alerts.
func (r *run) checkUnscaled(ctx context.Context, addr string) (alerts []string) {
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

// playScenes plays the calm scenes on an otherwise idle machine, and then all faults at once.
func (r *run) playScenes(ctx context.Context, large *site) {
	has := func(name string) bool { return slices.Contains(r.scenes, name) }
	for _, step := range []struct {
		wanted bool
		what   string
		play   func(context.Context)
	}{
		{slices.ContainsFunc(onCluster(), has), "two broker groups and a ledger start", large.startCluster},
		{slices.ContainsFunc(onCluster(), has), "Prometheus finds them", large.watch},
		{has("healthy"), "healthy", large.playHealthy},
		{has("rolling"), "rolling restart", large.playRolling},
	} {
		if step.wanted {
			r.Say("%s", step.what)
			step.play(ctx)
		}
	}
	var wg sync.WaitGroup
	failed := make([]error, len(r.scenes))
	for i, name := range r.scenes {
		if start, ok := scenes()[name]; ok {
			s := &site{run: r, namespace: name}
			wg.Go(func() { failed[i] = errors.Join(s.playFaults(ctx, name, start), s.close()) })
		} else if name == "outage" {
			wg.Go(func() { failed[i] = large.playFaults(ctx, name, (*site).outage) })
		}
	}
	wg.Wait()
	must.Do(errors.Join(failed...))
}

// playFaults causes the faults of a scene on a site that has no alert, and waits for the alerts of each.
func (s *site) playFaults(ctx context.Context, name string, start scene) error {
	return must.Try(func() {
		must.In(name, func() {
			all := start(s, ctx)
			s.watch(ctx)
			for _, f := range all {
				s.playFault(ctx, name, f)
			}
		})
	})
}

func (s *site) playFault(ctx context.Context, scene string, f fault) {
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
	s.Say("%s: %s", scene, f.what)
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
	s.mu.Lock()
	for _, alert := range f.alerts {
		s.outcomes = append(s.outcomes, outcome{scene, alert, after[alert]})
	}
	s.mu.Unlock()
	s.showAlerts(ctx, scene)
}

// showAlerts prints a summary of each alert of the site, and checks that its texts could be filled in.
func (s *site) showAlerts(ctx context.Context, scene string) {
	rules := must.Get(s.prometheus.rules(ctx))
	for _, rule := range rules {
		for _, a := range rule.Alerts {
			if a.Labels["namespace"] != s.namespace || a.State != "firing" {
				continue
			}
			if text := fmt.Sprint(a.Annotations); strings.Contains(text, "<error") || strings.Contains(text, "  ") {
				must.Fail("%s lacks a value in its texts: %s", rule.Name, text)
			}
			s.Say("%s:   %s: %s", scene, rule.Name, a.Annotations["summary"])
			break
		}
	}
}
