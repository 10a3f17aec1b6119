package kubernetes

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
)

// everyPod renders each kind of pod. Its last key lacks the value.
const everyPod = "--set groups[0].name=a,groups[1].name=b,groups[1].nodes=2,ledger.nodes=3,proxies=1,restore=a,form="

// documents renders the chart, and returns the objects of these kinds.
func documents[T any](t *testing.T, flags string, kinds ...string) (all []T) {
	t.Helper()
	out, err := helm(t, "template mq", flags)
	if err != nil {
		t.Fatal(out)
	}
	for document := range strings.SplitSeq(out, "\n---\n") {
		if slices.ContainsFunc(kinds, func(kind string) bool { return strings.Contains(document, "\nkind: "+kind+"\n") }) {
			var o T
			if err := yaml.Unmarshal([]byte(document), &o); err != nil {
				t.Fatal(err)
			}
			all = append(all, o)
		}
	}
	return all
}

func TestChartIsAnOptionalDependency(t *testing.T) {
	if out, err := helm(t, "template mq", "--set enabled=false"); err == nil || !strings.Contains(out, "`condition`") {
		t.Errorf("enabled=false without a parent: %.300s", out)
	}
	parent := t.TempDir()
	if err := os.CopyFS(filepath.Join(parent, "charts", "tandem"), os.DirFS("deploy/helm")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"tandem", "queue"} {
		chart := fmt.Sprintf(`{apiVersion: v2, name: shop, version: 1.0.0,
  dependencies: [{name: tandem, version: "*", alias: %s, condition: %[1]s.enabled}]}`, name)
		if err := os.WriteFile(filepath.Join(parent, "Chart.yaml"), []byte(chart), 0o600); err != nil {
			t.Fatal(err)
		}
		for value, want := range map[string]bool{"nodes=3": true, "enabled=true": true, "enabled=false": false} {
			values := "global.team=a," + name + "." + value
			out, err := exec.Command(*helmPath, "template", "shop", parent, "--set", values).CombinedOutput()
			if err != nil || strings.Contains(string(out), "kind: StatefulSet") != want {
				t.Errorf("%s: %v: %.300s", values, err, out)
			}
		}
	}
}

// The value reaches each pod and each container of a program, and takes nothing away from them.
func TestChartMergesAValueIntoEachPod(t *testing.T) {
	type spec struct {
		Affinity       map[string]any
		Volumes        []any
		Spread         []any `yaml:"topologySpreadConstraints"`
		Containers     []container
		InitContainers []container `yaml:"initContainers"`
	}
	type workload struct {
		Metadata struct{ Name string }
		Spec     struct {
			Pod      spec `yaml:",inline"`
			Template struct{ Spec *spec }
		}
	}
	specOf := func(w workload) spec {
		if w.Spec.Template.Spec != nil {
			return *w.Spec.Template.Spec
		}
		return w.Spec.Pod
	}
	var entries []string
	for _, program := range []string{"broker", "storage", "configsync", "proxy", "ledger"} {
		entries = append(entries,
			fmt.Sprintf(`{"name":%q,"image":"tandem/%[1]s@sha256:1","volumeMounts":[{"mountPath":"/v"}]}`, program))
	}
	value := ` --set-json pod.spec={"affinity":{"nodeAffinity":{"k":1}},"topologySpreadConstraints":[{"maxSkew":1}],` +
		`"volumes":[{"name":"v"}],"containers":[` + strings.Join(entries, ",") + `]}`
	for _, form := range []string{"broker", "services"} {
		before := documents[workload](t, everyPod+form, "Pod", "StatefulSet", "Deployment")
		after := documents[workload](t, everyPod+form+value, "Pod", "StatefulSet", "Deployment")
		if len(before) != 8 || len(after) != 8 {
			t.Fatalf("%s: %d and %d workloads, want 8", form, len(before), len(after))
		}
		for i, w := range after {
			was, is := specOf(before[i]), specOf(w)
			old, now := slices.Concat(was.Containers, was.InitContainers), slices.Concat(is.Containers, is.InitContainers)
			if len(is.Affinity) != len(was.Affinity)+1 || len(is.Volumes) != len(was.Volumes)+1 || len(is.Spread) != 1 ||
				len(now) != len(old) {
				t.Fatalf("%s: %s was %+v, and is %+v", form, w.Metadata.Name, was, is)
			}
			for j, c := range now {
				if c.Name != old[j].Name || c.Image != strings.Replace(old[j].Image, ":latest", "@sha256:1", 1) ||
					!slices.Equal(c.Args, old[j].Args) || len(c.VolumeMounts) != len(old[j].VolumeMounts)+1 {
					t.Errorf("%s: a container of %s was %+v, and is %+v", form, w.Metadata.Name, old[j], c)
				}
			}
		}
	}
}

// Clients reach the ports of the Service and of the ledger, Prometheus the metrics, and only the rest all ports.
func TestChartRestrictsTheNetwork(t *testing.T) {
	type selector struct {
		Labels map[string]string `yaml:"matchLabels"`
	}
	type policy struct {
		Spec struct {
			Pods    selector `yaml:"podSelector"`
			Ingress []struct {
				From []struct {
					Pods selector `yaml:"podSelector"`
				}
				Ports []struct{ Port int }
			}
		}
	}
	names := func(s selector) string { return strings.Join(slices.Sorted(maps.Values(s.Labels)), ",") }
	const on = " --set networkPolicy.enabled=true"
	const peer = "[0].podSelector.matchLabels.app="
	const own = "mq,tandem from [mq,tandem] at []"
	const metrics = "mq,tandem from [prometheus] at [{10913} {10923} {8083} {20913}]"
	const ledger = "ledger,mq,tandem from [] at [{20911}]"
	all := []string{own, metrics, ledger, "mq,tandem,true from [] at [{8081} {20012} {20014} {25711} {25713}]"}
	const clients = "mq,tandem,true from [] at [{8081} {8079}]"
	const nearby = "mq,tandem from [ tandem] at [{10911} {10921}]" // the namespace, and other releases
	for flags, want := range map[string][]string{
		"":                                  {own, metrics, nearby, clients},
		"--set networkPolicy=null":          {own, metrics, nearby, clients},
		"--set networkPolicy.enabled=false": nil,
		"--set groups[0].name=a,groups[0].standby={dr-0}": {
			own, metrics, nearby, clients, "a,mq,tandem from [] at [{10911} {10912} {10921}]",
		},
		"--set networkPolicy.clients" + peer + "shop": {own, metrics, strings.Replace(clients, "[]", "[shop]", 1)},
		"--set networkPolicy.trusted" + peer + "dr":   {"mq,tandem from [mq,tandem dr] at []", metrics, clients},

		everyPod + "broker" + on:                         all,
		everyPod + "services" + on:                       all,
		"--set-json groups=[] --set ledger.nodes=3" + on: {own, metrics, ledger},
		on + ",service.port=9876,groups[0].name=a,groups[0].standby={dr-0},networkPolicy.trusted" + peer + "dr," +
			"networkPolicy.clients" + peer + "shop,networkPolicy.metrics" + peer + "agent": {
			"mq,tandem from [mq,tandem dr] at []", strings.Replace(metrics, "prometheus", "agent", 1),
			"mq,tandem,true from [shop] at [{8081} {8079}]",
		},
	} {
		var got []string
		for _, p := range documents[policy](t, flags, "NetworkPolicy") {
			for _, rule := range p.Spec.Ingress {
				var from []string
				for _, source := range rule.From {
					from = append(from, names(source.Pods))
				}
				got = append(got, fmt.Sprintf("%s from %v at %v", names(p.Spec.Pods), from, rule.Ports))
			}
		}
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			t.Errorf("%s:\n got %q\nwant %q", flags, got, want)
		}
	}
}

// No rendering has a key, so none can change it. The pod that makes it has an image of the release, and runs before the
// check.
func TestChartMakesTheClusterKey(t *testing.T) {
	first, err := helm(t, "template mq", "")
	again, _ := helm(t, "template mq", "")
	if err != nil || again != first || strings.Contains(first, "\nkind: Secret") {
		t.Errorf("two renderings differ, or have a Secret: %v", err)
	}
	const own = `--set-json pod.spec={"serviceAccountName":"s3","containers":[{"name":"broker","args":["-set=a=b"]}]}`
	for flags, image := range map[string]string{
		"": "broker", own: "broker", "--set form=services": "storage",
		"--set-json groups=[] --set ledger.nodes=3":              "ledger",
		"--set rights.keySecret=mq-cluster-key,tls.nodeSecret=n": "broker",
	} {
		out, err := helm(t, "template mq", "-s templates/key.yaml "+flags)
		for text, want := range map[string]int{
			"image: tandem/" + image + ":": 1, "- mq-cluster-key\n": 1, "serviceAccountName: mq-keygen": 1,
			"verbs: [create]": 1, `hook-weight: "-2"`: 3, `hook-weight: "-1"`: 1, "name: rights": 0, "args:": 0,
		} {
			if got := strings.Count(out, text); err != nil || got != want {
				t.Errorf("%s: %q is there %d times, want %d: %v", flags, text, got, want, err)
			}
		}
	}
	out, err := helm(t, "template mq", "--set rights.keySecret=k,rights.mode=protected")
	if err != nil || strings.Contains(out, "keygen") {
		t.Errorf("a key is made beside the user's own: %v", err)
	}
}

func TestChartPublishesNoOpenPort(t *testing.T) {
	const acls = ",tls.nodeSecret=n,rights.keySecret=k"
	for _, kind := range []string{"LoadBalancer", "NodePort"} {
		for more, refused := range map[string]bool{
			"": true, ",rights.mode=off": true, ",rights.mode=enforce": true, acls + ",rights.mode=audit": true,
			acls: false, ",rights.openTo={10.1.0.0/16}": false,
		} {
			out, err := helm(t, "template mq", "--set service.type="+kind+more)
			limited := strings.Contains(out, `loadBalancerSourceRanges: ["10.1.0.0/16"]`)
			if (err != nil) != refused || strings.Contains(out, "hides its clients' addresses") != refused ||
				limited != (kind == "LoadBalancer" && strings.Contains(more, "openTo")) {
				t.Errorf("%s%s: %v, %.300s", kind, more, err, out)
			}
		}
	}
}
