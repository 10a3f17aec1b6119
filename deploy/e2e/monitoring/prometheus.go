package monitoring

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// prometheus is a running server. Its methods may be called concurrently.
type prometheus struct {
	dir, addr string
	process   *spawn.Process
}

// startPrometheus runs the sample configuration and the rules, changed by edit, with the targets of setTargets.
func (r *monitor) startPrometheus(ctx context.Context, dir, addr string, edit func(string) string) *prometheus {
	config := must.Get(os.ReadFile(filepath.Join(deployDir, "monitoring/prometheus.yaml")))
	rules := must.Get(os.ReadFile(filepath.Join(deployDir, "monitoring/rules.yaml")))
	must.Do(os.MkdirAll(filepath.Join(dir, "targets"), 0o755))
	head, _, found := strings.Cut(edit(string(config)), "static_configs:")
	must.Hold(found, "prometheus.yaml has no static_configs to replace")
	file := filepath.Join(dir, "prometheus.yaml")
	must.Do(os.WriteFile(file, []byte(head+"file_sd_configs: [{files: [targets/*.json]}]\n"), 0o600))
	must.Do(os.WriteFile(filepath.Join(dir, "rules.yaml"), []byte(edit(string(rules))), 0o600))
	p := &prometheus{dir: dir, addr: addr}
	p.process = must.Get(spawn.Start("prometheus", filepath.Join(dir, "prometheus.log"), exec.CommandContext(ctx, r.server,
		"--config.file="+file, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+addr)))
	must.Do(await(ctx, "Prometheus to load the rules", func() bool {
		loaded, _ := p.rules(ctx)
		return len(loaded) > 0
	}))
	return p
}

// await asks until ok says yes, a few times in each scrape interval.
func await(ctx context.Context, what string, ok func() bool) error {
	return wait.Limit{Patience: cluster.Patience, Pause: 500 * time.Millisecond}.Until(ctx, what, ok)
}

// setTargets replaces the targets of a namespace.
func (p *prometheus) setTargets(namespace string, processes []*faults.Process) error {
	addrs := []string{}
	for _, process := range processes {
		addrs = append(addrs, process.Debug)
	}
	text, err := json.Marshal([]map[string]any{{"targets": addrs, "labels": map[string]string{"namespace": namespace}}})
	file := filepath.Join(p.dir, "targets", namespace)
	return errors.Join(err, os.WriteFile(file, text, 0o600), os.Rename(file, file+".json"))
}

// get calls the HTTP API and decodes its data.
func (p *prometheus) get(ctx context.Context, path string, data any) error {
	body, err := rig.Fetch(ctx, "http://"+p.addr+"/api/v1/"+path)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(body), &struct{ Data any }{data})
}

// sample is a series at one time.
type sample struct {
	Metric map[string]string
	Value  [2]any // the time, and the number as text
}

func (p *prometheus) query(ctx context.Context, format string, args ...any) ([]sample, error) {
	var data struct{ Result []sample }
	err := p.get(ctx, "query?query="+url.QueryEscape(fmt.Sprintf(format, args...)), &data)
	return data.Result, err
}

// holds reports whether a query returns a series.
func (p *prometheus) holds(ctx context.Context, format string, args ...any) bool {
	found, _ := p.query(ctx, format, args...)
	return len(found) > 0
}

// rule is the state of a rule.
type rule struct {
	Name, Type string
	Alerts     []struct {
		State               string
		Labels, Annotations map[string]string
	}
}

func (p *prometheus) rules(ctx context.Context) (all []rule, err error) {
	var data struct{ Groups []struct{ Rules []rule } }
	err = p.get(ctx, "rules", &data)
	for _, g := range data.Groups {
		all = append(all, g.Rules...)
	}
	return all, err
}

// failedEvaluations returns how often a rule has failed, as with two series where a join takes one.
func (p *prometheus) failedEvaluations(ctx context.Context) string {
	for line := range strings.Lines(must.Get(rig.Fetch(ctx, "http://"+p.addr+"/metrics"))) {
		if strings.HasPrefix(line, "prometheus_rule_evaluation_failures_total") {
			return strings.TrimSpace(line[strings.LastIndex(line, " "):])
		}
	}
	return "unknown"
}
