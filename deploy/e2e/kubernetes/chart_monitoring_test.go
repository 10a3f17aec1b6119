package kubernetes

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
)

// The chart installs the files of deploy/monitoring as they are, only when asked, and scrapes each debug port.
func TestChartInstallsMonitoring(t *testing.T) {
	if out, err := helm(t, "template mq", ""); err != nil || strings.Contains(out, "monitoring") {
		t.Errorf("by default: %v\n%s", err, out)
	}
	out, err := helm(t, "template mq", "--set form=services,ledger.nodes=3,monitoring.labels.release=stack,"+
		"monitoring.podMonitor=true,monitoring.rules=true,monitoring.dashboards=true")
	if err != nil {
		t.Fatal(out)
	}
	file := func(name string) []byte {
		text, err := os.ReadFile("deploy/monitoring/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	found := map[string]int{}
	for document := range strings.SplitSeq(out, "\n---\n") {
		var o struct {
			Kind     string
			Metadata struct{ Labels map[string]string }
			Spec     map[string]any
			Data     map[string]string
		}
		if err := yaml.Unmarshal([]byte(document), &o); err != nil {
			t.Fatal(err)
		}
		if o.Metadata.Labels["release"] == "stack" || o.Metadata.Labels["grafana_dashboard"] == "1" {
			found[o.Kind]++
		}
		var rules map[string]any
		if o.Kind == "PrometheusRule" &&
			(yaml.Unmarshal(file("rules.yaml"), &rules) != nil || !reflect.DeepEqual(o.Spec, rules)) {
			t.Errorf("the rules differ from their file: %v", o.Spec)
		}
		for name, text := range o.Data {
			if name, ok := strings.CutPrefix(name, "tandem-"); ok &&
				strings.TrimSpace(text) != strings.TrimSpace(string(file("dashboards/"+name))) {
				t.Errorf("%s differs from its file", name)
			}
		}
	}
	if want := map[string]int{"PodMonitor": 1, "PrometheusRule": 1, "ConfigMap": 4}; !reflect.DeepEqual(found, want) {
		t.Errorf("found %v, want %v", found, want)
	}
	for _, port := range []string{"metrics", "metrics-tables"} {
		if !strings.Contains(out, "{name: "+port+",") || !strings.Contains(out, "- port: "+port+"\n") {
			t.Errorf("the port %s is not offered, or not scraped", port)
		}
	}
}
