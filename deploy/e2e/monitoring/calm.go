package monitoring

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	// calmTime is longer than any alert takes to fire: an age of 10 minutes, for 5 more.
	calmTime = 16 * time.Minute / speedup
	// A restarted node is away for downTime, and the next one goes after the chart's minReadySeconds.
	downTime  = 45 * time.Second / speedup
	readyTime = 30 * time.Second / speedup
)

// startCluster starts broker-a as brokers, broker-b as separate services with one proxy, a ledger, and their loads.
func (s *site) startCluster(ctx context.Context) {
	archive := "archive.url=" + s.archiveFolder()
	a, b := s.group(cluster.Broker, 3, archive), s.group(cluster.Services, 3, archive, "brokerName=broker-b")
	var storages, syncs []string
	for i, name := range []string{"broker-a/", "broker-b/"} {
		for _, n := range s.groups[i].Nodes {
			storages, syncs = append(storages, name+n.Addr), append(syncs, name+n.SyncAddr)
		}
	}
	for _, n := range b.Nodes {
		n.Set(cluster.ConfigSync, "brokerName=broker-b")
	}
	for _, n := range append(slices.Clone(a.Nodes), b.Nodes[0]) {
		n.Add(cluster.Proxy, "storages="+strings.Join(storages, ","), "configsyncs="+strings.Join(syncs, ","))
	}
	s.start(ctx)
	for _, c := range s.groups {
		app := dialProxy(c)
		s.repeat(ctx, app.send)
		s.repeat(ctx, app.consume)
		s.putRepeats(ctx, c)
	}
	s.startLedger(ctx)
}

// checkSilence waits for so long, and checks that no alert has fired since began.
func (s *site) checkSilence(ctx context.Context, what string, began time.Time, wait time.Duration) {
	must.Sleep(ctx, wait)
	seconds := int(time.Since(began).Seconds())
	seen := map[string][]string{}
	found := must.Get(s.prometheus.query(ctx,
		`group by (alertname, alertstate) (count_over_time(ALERTS{namespace=%q}[%ds]))`, s.namespace, seconds))
	for _, f := range found {
		seen[f.Metric["alertstate"]] = append(seen[f.Metric["alertstate"]], f.Metric["alertname"])
	}
	s.None(fmt.Sprintf("%s: alerts that fired in %d s", what, seconds), seen["firing"])
	if pending := seen["pending"]; len(pending) > 0 {
		slices.Sort(pending)
		s.Say("%s: pending for a moment: %s", what, strings.Join(pending, ", "))
	}
}

func (s *site) playHealthy(ctx context.Context) {
	s.checkSilence(ctx, "healthy", time.Now(), calmTime)
	dashboards := readDashboards()
	one := map[string]string{
		"namespace": s.namespace, "cluster": "DefaultCluster", "group": group, "topic": topic, "ledger": "books",
	}
	for _, d := range dashboards {
		var empty []string
		queries := 0
		for _, broker := range []string{"", "broker-a", "broker-b"} { // all, and each form by itself
			one["broker"] = broker
			if broker == "" {
				queries, empty = s.tryDashboard(ctx, &d, nil)
			} else {
				_, more := s.tryDashboard(ctx, &d, one)
				empty = append(empty, more...)
			}
		}
		s.None(fmt.Sprintf("%s: of %d queries, without data", d.Title, queries), empty)
	}
}

var (
	labelValues = regexp.MustCompile(`^label_values\((.*), (\w+)\)$`)
	legendLabel = regexp.MustCompile(`\{\{(\w+)\}\}`)
)

// tryDashboard returns the number of queries, and those that give no number or lack a label of their legend.
func (s *site) tryDashboard(ctx context.Context, d *dashboard, chosen map[string]string) (queries int, empty []string) {
	try := func(name, query, legend string) {
		queries++
		found, err := s.prometheus.query(ctx, "%s", d.fill(query, chosen))
		for _, label := range legendLabel.FindAllStringSubmatch(legend, -1) {
			found = slices.DeleteFunc(found, func(f sample) bool { return f.Metric[label[1]] == "" })
		}
		if !slices.ContainsFunc(found, func(f sample) bool { return f.Value[1] != "NaN" }) {
			empty = append(empty, fmt.Sprintf("%s: %s: %v", name, d.fill(query, chosen), err))
		}
	}
	for _, v := range d.Templating.List {
		if m := labelValues.FindStringSubmatch(v.Query); m != nil {
			try("variable "+v.Name, m[1], "{{"+m[2]+"}}")
		}
	}
	for _, panel := range d.Panels {
		for _, t := range panel.Targets {
			try(panel.Title, t.Expr, t.LegendFormat)
		}
	}
	return queries, empty
}

// playRolling restarts each node of both groups and of the ledger, masters and leaders included.
func (s *site) playRolling(ctx context.Context) {
	began := time.Now()
	for i, member := range s.members {
		turn := []*faults.Process{member.Process}
		for _, c := range s.groups {
			turn = append(turn, c.Nodes[i].Processes()...)
		}
		must.Do(faults.Terminate(cluster.Patience, turn...))
		backoff.Sleep(ctx, downTime)
		must.Do(faults.Resume(turn...))
		for _, c := range s.groups {
			must.Get(c.Ready(ctx))
		}
		backoff.Sleep(ctx, readyTime)
	}
	// What is still pending may yet fire.
	must.Do(await(ctx, "the end of all pending alerts", func() bool {
		return s.prometheus.holds(ctx, `absent(ALERTS{namespace=%q, alertstate="pending"})`, s.namespace)
	}))
	s.checkSilence(ctx, "rolling restart", began, 2*time.Minute/speedup)
}

// checkList compares the metrics that Prometheus has met with the manual's list.
func (r *monitor) checkList(ctx context.Context) {
	listed := listedMetrics()
	var names, missing []string
	must.Do(r.prometheus.get(ctx, "label/__name__/values", &names))
	met := map[string]bool{}
	for _, name := range slices.DeleteFunc(names, foreign.MatchString) {
		if name = family(name); !met[name] && !listed[name] {
			missing = append(missing, name)
		}
		met[name] = true
	}
	r.None(fmt.Sprintf("of %d metrics, missing in metrics.md", len(met)), missing)
}
