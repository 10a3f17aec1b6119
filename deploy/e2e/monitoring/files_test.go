package monitoring

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

type writtenRule struct {
	Record, Alert, Expr, For string
	Labels, Annotations      map[string]string
}

func readRules(t *testing.T) []writtenRule {
	t.Helper()
	var file struct {
		Groups []struct{ Rules []writtenRule }
	}
	if err := yaml.Unmarshal(must.Get(os.ReadFile("deploy/monitoring/rules.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	return file.Groups[0].Rules
}

var (
	// noSeries are matchers, lists of labels and windows.
	noSeries = regexp.MustCompile(`\{[^}]*\}|\b(by|on|group_left|group_right) \([^)]*\)|\[[^]]*\]|, \w+\)$`)
	series   = regexp.MustCompile(`\b[a-z]+[_:][\w:]+\(?`)
)

// TestQueriesUseListedMetrics: each series in the rules and dashboards is in the manual's list, or is recorded.
func TestQueriesUseListedMetrics(t *testing.T) {
	known, queries := listedMetrics(), []string{}
	for _, r := range readRules(t) {
		known[r.Record], queries = true, append(queries, r.Expr)
	}
	for _, d := range readDashboards() {
		for _, v := range d.Templating.List {
			queries = append(queries, v.Query)
		}
		for _, p := range d.Panels {
			for _, target := range p.Targets {
				queries = append(queries, target.Expr)
				if filled := d.fill(target.Expr, nil); strings.Contains(filled, "$") {
					t.Errorf("%s: %s has a variable that the dashboard lacks: %s", d.Title, p.Title, filled)
				}
			}
		}
	}
	used := 0
	for _, query := range queries {
		for _, name := range series.FindAllString(noSeries.ReplaceAllString(query, " "), -1) {
			runtime := strings.HasPrefix(name, "go_") || strings.HasPrefix(name, "process_")
			used++
			if !strings.HasSuffix(name, "(") && !runtime && !known[family(name)] {
				t.Errorf("%s is no metric: %s", name, query)
			}
		}
	}
	if used < len(queries) {
		t.Errorf("found only %d names in %d queries", used, len(queries))
	}
}

func TestEachAlertHasARunbookAndItsRowInTheManual(t *testing.T) {
	rows := regexp.MustCompile(`(?m)^\| (Tandem\w+) \|.*\|(?: (\d+) min)? \|$|^\| (Critical|Warning)\b`)
	var want, got []string
	severity := ""
	page := must.Get(os.ReadFile("deploy/docs/guides/monitor.md"))
	for _, m := range rows.FindAllStringSubmatch(string(page), -1) {
		if m[3] != "" {
			severity = strings.ToLower(m[3])
		} else {
			got = append(got, m[1]+" "+severity+" "+m[2])
		}
	}
	for _, r := range readRules(t) {
		if r.Alert == "" {
			continue
		}
		want = append(want, r.Alert+" "+r.Labels["severity"]+" "+strings.TrimSuffix(r.For, "m"))
		if r.Annotations["summary"] == "" || r.Annotations["runbook"] == "" {
			t.Errorf("%s lacks a summary or a runbook", r.Alert)
		}
	}
	slices.Sort(want)
	if !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		t.Errorf("the manual has\n%q, the rules\n%q", slices.Sorted(slices.Values(got)), want)
	}
}

func TestAllTimesAreScaled(t *testing.T) {
	const rule = "expr: rate(a[2m]) > 0.05 and b offset 1m and c_seconds > 600\n  for: 5m\n  scrape_interval: 15s"
	want := "expr: rate(a[8000ms]) > 0.05 and b offset 4000ms and c_seconds > 40\n" +
		"  for: 20000ms\n  scrape_interval: 1000ms"
	if got := scale(rule); got != want {
		t.Errorf("got %s", got)
	}
	left := regexp.MustCompile(`\b\d+[smhdw]\b`)
	for _, file := range []string{"rules.yaml", "prometheus.yaml"} {
		text := must.Get(os.ReadFile("deploy/monitoring/" + file))
		if found := left.FindAllString(scale(string(text)), -1); found != nil {
			t.Errorf("%s keeps %v", file, found)
		}
	}
}
