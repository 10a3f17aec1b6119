package monitoring

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// deployDir is the folder with monitoring/ and docs/.
const deployDir = "deploy"

// speedup divides all times of the rules: a minute takes 4 s, and the scrape interval is 1 s.
const speedup = 15

var (
	// times are those of `for`, intervals, windows and offsets; ages are the limits of metrics in seconds.
	times = regexp.MustCompile(`(?m)(^ *for: |_interval: |\[|offset )(\d+[smh])\b`)
	ages  = regexp.MustCompile(`(_seconds > )(\d+)\b`)
)

// scale divides the times of rules, or of a configuration, by speedup.
func scale(text string) string {
	text = times.ReplaceAllStringFunc(text, func(found string) string {
		m := times.FindStringSubmatch(found)
		d, _ := time.ParseDuration(m[2]) // the pattern has checked it
		return fmt.Sprint(m[1], (d / speedup).Milliseconds(), "ms")
	})
	return ages.ReplaceAllStringFunc(text, func(found string) string {
		m := ages.FindStringSubmatch(found)
		seconds, _ := strconv.ParseFloat(m[2], 64) // as above
		return fmt.Sprint(m[1], seconds/speedup)
	})
}

// dashboard is what is checked of a dashboard of Grafana.
type dashboard struct {
	Title      string
	Templating struct {
		List []struct{ Name, Type, Query, AllValue string }
	}
	Panels []struct {
		Title   string
		Targets []struct{ Expr, LegendFormat string }
	}
}

func readDashboards() []dashboard {
	files, err := filepath.Glob(filepath.Join(deployDir, "monitoring/dashboards/*.json"))
	if err != nil || len(files) == 0 {
		must.Fail("%s has no monitoring/dashboards", deployDir)
	}
	all := make([]dashboard, len(files))
	for i, file := range files {
		text := must.Get(os.ReadFile(file))
		must.Dof(json.Unmarshal(text, &all[i]), "%s", file)
	}
	return all
}

// fill replaces the variables in a query as Grafana does: by these values, or else by that of "All".
func (d *dashboard) fill(query string, chosen map[string]string) string {
	query = strings.ReplaceAll(query, "$__rate_interval", "20s")
	for _, v := range d.Templating.List {
		value, ok := chosen[v.Name]
		if !ok {
			value = v.AllValue
		}
		query = strings.ReplaceAll(query, "$"+v.Name, value)
	}
	return query
}

var (
	listedName = regexp.MustCompile("`([a-z]+(?:_[a-z]+)+)`")
	histogram  = regexp.MustCompile(`(_seconds)_(bucket|sum|count)$`)
	// foreign are the series of Go's runtime, of Prometheus and of the rules.
	foreign = regexp.MustCompile(`^(go_|process_|promhttp_|scrape_|up$|ALERTS|tandem:)`)
)

// family returns the metric to which a series belongs.
func family(series string) string { return histogram.ReplaceAllString(series, "$1") }

// listedMetrics returns the names in the first column of the manual's tables of metrics.
func listedMetrics() map[string]bool {
	page := must.Get(os.ReadFile(filepath.Join(deployDir, "docs/reference/metrics.md")))
	names := map[string]bool{}
	for line := range strings.Lines(string(page)) {
		if cells := strings.Split(line, "|"); len(cells) > 2 {
			for _, m := range listedName.FindAllStringSubmatch(cells[1], -1) {
				names[m[1]] = true
			}
		}
	}
	return names
}
