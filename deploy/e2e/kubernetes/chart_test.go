package kubernetes

import (
	"cmp"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
)

var helmPath = flag.String("helm", "", "the helm program; without it the tests of the chart are skipped")

func helm(t *testing.T, verb, flags string) (string, error) {
	t.Helper()
	if *helmPath == "" {
		t.Skip("make lint-deploy runs this")
	}
	out, err := exec.Command(*helmPath, strings.Fields(verb+" deploy/helm -n default "+flags)...).CombinedOutput()
	return string(out), err
}

type container struct {
	Name, Image  string
	Args         []string
	VolumeMounts []struct {
		MountPath string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
	Resources       struct{ Limits map[string]any }
	SecurityContext map[string]any `yaml:"securityContext"`
}

type object struct {
	Kind string
	Spec struct {
		Template struct {
			Metadata struct{ Annotations map[string]string }
			Spec     struct {
				Containers      []container
				InitContainers  []container    `yaml:"initContainers"`
				SecurityContext map[string]any `yaml:"securityContext"`
			}
		}
	}
}

const standbys = `--set-json groups=[{"name":"a","standby":["dr-0"]},{"name":"b","nodes":1,"standby":["dr-1"]}]`

func TestChartNamesEachGroupsStandby(t *testing.T) {
	for form, entries := range map[string][]string{
		"broker": {"dr-0", "dr-1"}, "services": {"dr-0:10911", "dr-0:10921", "dr-1:10911", "dr-1:10921"},
	} {
		out, err := helm(t, "template mq", standbys+" -s templates/nodes.yaml --set form="+form)
		for _, entry := range entries {
			if got := strings.Count(strings.Join(strings.Fields(out), " "), "standby: - "+entry+" "); got != 1 {
				t.Errorf("%s: %s is a standby %d times: %v", form, entry, got, err)
			}
		}
	}
}

// The chart passes helm's linter, and each program accepts the file and the arguments that it would get.
func TestChartConfiguresThePrograms(t *testing.T) {
	const three = `--set-json groups=[{"name":"a"},{"name":"b","nodes":1,"routed":false},` +
		`{"name":"c","nodes":5,"volume":{"size":"1Ti"},"storage":{"ha":{"required":2}}}]`
	const pairs = "--set nodes=2,groups[0].name=a,groups[1].name=b,groups[1].storage.ha.refuseWithoutReplicas=true"
	const secure = " --set tls.nodeSecret=n,rights.keySecret=k,ledger.nodes=3"
	const archive = "--set archive.url=s3://bucket/mq,archive.credentialsSecret=a"
	for flags, want := range map[string]int{ // containers
		three + secure: 4,
		pairs + secure: 5,
		pairs + secure + ",form=services,rights.home=b": 8,
		"--set nodes=2": 2,
		"--set nodes=2,form=services,tls.nodeSecret=n,tls.mode=accept":      4,
		three + secure + ",form=services,rights.home=c":                     8,
		secure + ",tls.mode=dial,tls.proxySecret=p,rights.mode=audit":       2,
		"--set tls.nodeSecret=n,tls.mode=accept":                            1,
		"--set tls.nodeSecret=n,tls.mode=accept,form=services":              3,
		"--set rights.keySecret=k,rights.allowPlainText=true,form=services": 3,
		"":                             1,
		"--set form=services":          3,
		three + " --set proxies=1":     4,
		three + " --set form=services": 7,
		"--set ledger.nodes=3,ledger.volume.size=1Ti,ledger.config.maxLogSize=900GiB":                                    2,
		"--set ledger.nodes=7 --set-json groups=[]":                                                                      1,
		"--set antiAffinity=required,image.registry=example.com,storage.maxMessageSize=1MiB,storage.fileReservedTime=48": 1,
		"--set form=services,storage.brokerRole=ASYNC_MASTER,storage.maxMessageSize=2097152":                             3,

		standbys:                          2,
		standbys + " --set form=services": 5,

		"--set nodes=2,ledger.nodes=3,form=services,rights.mode=off":                5,
		"--set nodes=2,ledger.nodes=3,form=services,rights.openTo={203.0.113.0/24}": 5,

		archive + ",nodes=2": 2,
		archive + ",nodes=2,form=services,storage.archive.keep=30d": 4,

		"--set storage.dedupMemory=512MiB":               1,
		"--set storage.dedupMemory=512MiB,form=services": 3,
	} {
		t.Run(flags, func(t *testing.T) {
			if out, err := helm(t, "lint --strict", flags); err != nil {
				t.Fatal(out)
			}
			out, err := helm(t, "template mq", flags)
			if err != nil {
				t.Fatal(out)
			}
			checked := 0
			for document := range strings.SplitSeq(out, "\n---\n") {
				var o object
				if err := yaml.Unmarshal([]byte(document), &o); err != nil {
					t.Fatal(err)
				}
				pod := o.Spec.Template
				for _, c := range append(pod.Spec.InitContainers, pod.Spec.Containers...) {
					checked++
					checkConfig(t, c, pod.Metadata.Annotations, 0)
					if c.Name == "ledger" { // the last node that can be added
						checkConfig(t, c, pod.Metadata.Annotations, 6)
					}
					if pod.Spec.SecurityContext["runAsNonRoot"] != true || c.SecurityContext["readOnlyRootFilesystem"] != true ||
						c.Resources.Limits["memory"] == nil {
						t.Errorf("%s may be root, may write to its image, or has no memory limit", c.Name)
					}
				}
			}
			if checked != want {
				t.Errorf("%d containers, want %d", checked, want)
			}
		})
	}
}

func checkConfig(t *testing.T, c container, annotations map[string]string, node int) {
	t.Helper()
	dir := t.TempDir()
	arguments := strings.NewReplacer("/etc/tandem", dir, "$(NODE)", strconv.Itoa(node)).Replace(strings.Join(c.Args, " "))
	file := filepath.Base(strings.Fields(arguments)[0])
	config := annotations["tandem/"+file]
	config = mountSecrets(t, c, config)
	if err := os.WriteFile(filepath.Join(dir, file), []byte(config), 0o600); err != nil || config == "" {
		t.Fatalf("the file of %s, %q: %v", c.Name, config, err)
	}
	bin := cmp.Or(flag.Lookup("bin").Value.String(), "bin")
	cmd := exec.Command(filepath.Join(bin, c.Name), strings.Fields("-check-config "+arguments)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%s: %v: %s\n%s", c.Name, err, out, config)
	}
}

// mountSecrets returns a configuration with real files in the place of those that the container has mounted.
func mountSecrets(t *testing.T, c container, config string) string {
	t.Helper()
	cert, key := servicetest.SelfSigned(t, "*.mq-nodes.default.svc.cluster.local"), filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(rights.NewKey()), 0o600); err != nil {
		t.Fatal(err)
	}
	files := map[string]string{"tls.crt": cert + ".crt", "ca.crt": cert + ".crt", "tls.key": cert + ".key", "cluster.key": key}
	files["credentials"] = filepath.Join(t.TempDir(), "credentials")
	const credentials = "AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b\n"
	if err := os.WriteFile(files["credentials"], []byte(credentials), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, mount := range c.VolumeMounts {
		for name, file := range files {
			config = strings.ReplaceAll(config, " "+mount.MountPath+"/"+name, " "+file)
		}
	}
	return config
}

// One value turns TLS or rights on for all programs and for tandemctl, and each round of TLS calls as its peers listen.
func TestChartSecuresAllPrograms(t *testing.T) {
	const all = "-s templates/nodes.yaml -s templates/proxies.yaml --set form=services,groups[0].name=a,groups[1].name=b,"
	const programs, homeOfB = 5, "home:\n            - mq-a-0."
	for values, counts := range map[string]map[string]int{
		"nodes=3": {
			"mode: protected": programs, "keyFile: /rights/": programs, `secretName: "mq-cluster-key"`: 3, " home:": 0,
			"certFile": 0, "TANDEMCTL_KEY_FILE": 4, "TANDEMCTL_TLS": 0,
		},
		"rights.mode=enforce":                      {"mode: protected": programs}, // as after --reuse-values
		"rights.mode=off":                          {`mode: "off"`: programs, "keyFile: /rights/": programs},
		"rights.mode=protected,rights.keySecret=k": {"mode: protected": programs, `secretName: "k"`: 3, " home:": 0},
		"rights.openTo={203.0.113.0/24}":           {"- 203.0.113.0/24": programs},
		"tls.nodeSecret=n,rights.keySecret=k": {
			"mode: enforce": programs, "mode: require": 4, " tls: require": 2, "brokerTls": 1, homeOfB: 1, " home:": 1,
			"TANDEMCTL_KEY_FILE": 4, "TANDEMCTL_TLS_CA": 4,
		},
		"tls.nodeSecret=n,tls.mode=accept": {"mode: accept": 4, "tls: prefer": 2, "brokerTls": 0, "TANDEMCTL_TLS": 0},
		"tls.nodeSecret=n,tls.mode=dial,rights.keySecret=k,rights.mode=audit": {
			"mode: audit": programs, "mode: dial": 4, "tls: prefer": 2, "brokerTls": 1,
		},
	} {
		out, err := helm(t, "template mq", all+values)
		for text, want := range counts {
			if got := strings.Count(out, text); err != nil || got != want {
				t.Errorf("%s: %q is there %d times, want %d: %v", values, text, got, want, err)
			}
		}
	}
}

// Only a pair has a witness. It is secured as the nodes are, gets no clients, and shares their disruption budget.
func TestChartGivesAPairItsWitness(t *testing.T) {
	const values = "--set groups[0].name=a,groups[1].name=b,groups[1].nodes=2,groups[1].volume.storageClass=fast," +
		"tls.nodeSecret=n,rights.keySecret=k,antiAffinity=required,form="
	const voters, affinities = `["b","b-witness"]`, 3
	for flags, counts := range map[string]map[string]int{
		"-s templates/nodes.yaml": {
			"witness: mq-b-witness-0.mq-nodes.default.svc.cluster.local": 1, "witness: ": 1, voters: affinities + 1,
		},
		"-s templates/witnesses.yaml --kube-version 1.30.0": {
			"kind: ": 2, "name: mq-b-witness\n": 1, "brokerRole: WITNESS": 1, "mode: require": 1, "mode: enforce": 1,
			"source:\n            - mq-a-0.": 1, "storage: 1Gi": 1, `storageClassName: "fast"`: 1, voters: affinities,
			"tandem/proxy": 0, "clients": 0, "preStop": 1,
		},
		"-s templates/witnesses.yaml --kube-version 1.29.0": {"preStop": 0},
		"-s templates/witnesses.yaml --set witness=null":    {"storage: 1Gi": 1}, // as after --reuse-values
		"-s templates/check.yaml":                           {"name: witness-b": 1, "brokerRole: WITNESS": 1},
	} {
		for _, form := range []string{"broker", "services"} {
			out, err := helm(t, "template mq", values+form+" "+flags)
			for text, want := range counts {
				if got := strings.Count(out, text); err != nil || got != want {
					t.Errorf("%s %s: %q is there %d times, want %d: %v", form, flags, text, got, want, err)
				}
			}
		}
	}
}

// The pod of a restore fills the claim that the group's first node gets, and is in no release by default.
func TestChartRestoresIntoTheFirstClaim(t *testing.T) {
	const groups = "--set groups[0].name=a,groups[1].name=b,groups[1].volume.size=7Gi"
	out, err := helm(t, "template mq", groups+",restore=b -s templates/restore.yaml")
	for _, want := range []string{"name: data-mq-b-0", "claimName: data-mq-b-0", "storage: 7Gi", "runAsNonRoot: true"} {
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("%q is missing: %v\n%s", want, err, out)
		}
	}
	if out, err := helm(t, "template mq", groups); err != nil || strings.Contains(out, "restore") {
		t.Errorf("%v\n%s", err, out)
	}
}

// Only the programs that archive, their check and a restore get the archive's address and its Secret.
func TestChartConfiguresTheArchive(t *testing.T) {
	const values = "--set archive.url=s3://b/mq,archive.credentialsSecret=s3key,nodes=2,ledger.nodes=3,proxies=1,form="
	const restore = "-s templates/restore.yaml --set restore=broker-a"
	const account, named = " --set pod.serviceAccountName=s3", "serviceAccountName: "
	const url, mount, volume, ca = "url: s3://b/mq", "mountPath: /archive-key", "s3key", "/archive-key/ca.crt"
	for flags, counts := range map[string]map[string]int{
		"":                                  {url: 2, mount: 2, volume: 2, ca: 2, "credentialsFile: /archive-key/credentials": 2},
		"-s templates/nodes.yaml":           {url: 1, mount: 1, volume: 1, ca: 1},
		"-s templates/nodes.yaml" + account: {named: 1},
		restore + account:                   {named: 1},
		"--set archive=null":                {"archive": 0}, // as after --reuse-values
		restore:                             {"archive": 0},
		restore + ",restoreFlags={--archive,s3://b/mq}": {
			`"broker-a","--credentials-file=/archive-key/credentials","--archive","s3://b/mq","/data"]`: 1,
			mount: 1, volume: 1, ca: 1, "stdin": 0,
		},
	} {
		for _, form := range []string{"broker", "services"} {
			out, err := helm(t, "template mq", values+form+" "+flags)
			for text, want := range counts {
				if got := strings.Count(out, text); err != nil || got != want {
					t.Errorf("%s %s: %q is there %d times, want %d: %v", form, flags, text, got, want, err)
				}
			}
		}
	}
}

// Each address that a route names is a port of the Service, and stays with its group when others come and go.
func TestChartExposesTheClassicProtocol(t *testing.T) {
	const ab = "groups[0].name=a,groups[1].name=b"
	portOfB := []string{
		"- b/:25713", "port: 25713, targetPort: classic-25713", "classic-25713, containerPort: 25713",
		"- b/:25711", "port: 25711, targetPort: vip-25711", "vip-25711, containerPort: 25711",
	}
	for values, wants := range map[string][]string{
		"form=broker": {"- mq.default.svc.cluster.local:8081", "allowAdmin: false", "clusterName: mq"},
		"classic.host=10.0.0.1,classic.allowAdmin=true,service.port=9876": {
			"- 10.0.0.1:9876", "allowAdmin: true", "port: 9874, targetPort: vip", "vip, containerPort: 8079",
		},
		ab:                                  portOfB,
		ab + ",form=services":               portOfB,
		"groups[0].name=b,groups[1].name=c": portOfB,
		"groups[0].name=broker-01,groups[1].name=broker-16,groups[1].classicPort=31000": {
			"- broker-16/:31000", "port: 31000, targetPort: classic-31000", "vip-30998, containerPort: 30998",
		},
	} {
		out, err := helm(t, "template mq", "--set "+values)
		for _, want := range wants {
			if err != nil || !strings.Contains(out, want) {
				t.Errorf("%s: %q is missing: %v", values, want, err)
			}
		}
	}
}

// The guide recommends these names.
func TestChartGivesTwentyGroupsAllTheirPorts(t *testing.T) {
	const groups = 20
	var flags strings.Builder
	for i := range groups {
		flags.WriteString(" --set groups[" + strconv.Itoa(i) + "].name=broker-" + strconv.Itoa(i))
	}
	out, err := helm(t, "template mq", "-s templates/services.yaml"+flags.String())
	for _, kind := range []string{"classic-", "vip-"} {
		if got := strings.Count(out, "targetPort: "+kind); got != groups {
			t.Errorf("%d ports are named %s: %v, %.300s", got, kind, err, out)
		}
	}
}

func TestChartRefusesWrongValues(t *testing.T) {
	const twoBelowB = "groups[0].name=a,groups[0].classicPort=25711,groups[1].name=b"
	for values, want := range map[string]string{
		"replicas=3":                        "'replicas' not allowed",
		"classic.host=mq:9876":              "/classic/host",
		"form=pods":                         "/form",
		"volume.size=50":                    "/volume/size",
		"groups[0].name=Broker_A":           "/groups/0/name",
		"groups[0].name=a,groups[1].name=a": "a is listed twice",
		"groups[0].name=broker-01,groups[1].name=broker-16": "give the newer one a classicPort",
		twoBelowB: "would take a vip- port",
		"groups[0].name=a,groups[0].routed=false":           "a proxy needs at least one",
		"groups[0].name=" + strings.Repeat("a", 50):         "longer than 52",
		"nodes=2,storage.ha.failover=false":                 "a pair has a witness",
		"nodes=2,storage.brokerRole=ASYNC_MASTER":           "a pair has a witness",
		"nodes=2,storage.ha.witness=w:10911":                "remove storage.ha.witness",
		"nodes=2,groups[0].name=a-witness,groups[1].name=a": "a-witness is the name of a witness",
		"nodes=2,groups[0].name=" + strings.Repeat("a", 42): "-witness is longer than 52",
		"nodes=1,storage.ha.failover=true":                  "needs 2 nodes or more",
		"storage.ha.required=2":                             "needs 5 nodes",
		"form=services,proxies=0":                           "needs at least 1",
		"tls.mode=off":                                      "/tls/mode",
		"rights.mode=on":                                    "/rights/mode",
		"rights.keySecret=k":                                "set tls.nodeSecret, or rights.allowPlainText",
		"rights.keySecret=k,tls.nodeSecret=n,rights.home=b": "rights.home: b is none of groups",
		"restore=b":                             "restore: b is none of groups",
		"ledger.nodes=2":                        "set 3 to 7",
		"ledger.nodes=8":                        "/ledger/nodes",
		"ledger.nodes=3,groups[0].name=ledger":  "give the broker group another one",
		"ledger.nodes=3,ledger.config.selfId=a": "ledger.config.selfId: the chart sets",
		"storage.storePathRootDir=/tmp":         "storage.storePathRootDir: the chart sets",
		"pod.spec.containers[0].name=brokr":     "/pod/spec/containers/0/name",

		"networkPolicy.enabled=true,groups[0].name=a,groups[0].standby={dr-0}": "the standby of a could not connect",
	} {
		if out, err := helm(t, "template mq", "--set "+values); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: want %q, got %.300s", values, want, out)
		}
	}
}

func TestChartRefusesALedgerWithoutAccounts(t *testing.T) {
	const alone = "--set-json groups=[] --set ledger.nodes=3,tls.nodeSecret=n,rights.keySecret=k"
	for more, refused := range map[string]bool{
		"": true,
		",rights.mode=audit,ledger.config.rights.mode=enforce": true,
		",rights.mode=audit":                                                    false,
		",ledger.config.rights.mode=audit":                                      false,
		",ledger.config.rights.source={a:1}":                                    false,
		",ledger.config.rights.file=/accounts":                                  false,
		",pod.env[0].name=TANDEM_LEDGER_RIGHTS_FILE,pod.env[0].value=/accounts": false,
	} {
		out, err := helm(t, "template mq", alone+more)
		if (err != nil) != refused || strings.Contains(out, "no source of accounts") != refused {
			t.Errorf("%q: %v, %.300s", more, err, out)
		}
	}
}

// Scaling a ledger changes nothing but the number of its pods, so none restarts. By default there is no ledger.
func TestChartScalesTheLedger(t *testing.T) {
	three, err := helm(t, "template mq", "--set ledger.nodes=3,tls.nodeSecret=nodes --set-json groups=[]")
	five, _ := helm(t, "template mq", "--set ledger.nodes=5,tls.nodeSecret=nodes --set-json groups=[]")
	if err != nil || five == three || strings.Replace(five, "replicas: 5", "replicas: 3", 1) != three {
		t.Errorf("%v\n%s\n%s", err, three, five)
	}
	if files := 7 + 1; strings.Count(three, "requireClientCert: true") != files { // one is that of the check
		t.Errorf("a node has no mutual TLS:\n%s", three)
	}
	if out, err := helm(t, "template mq", ""); err != nil || strings.Contains(out, "ledger") {
		t.Errorf("%v\n%s", err, out)
	}
	if out, err := helm(t, "template mq", "--set-json groups=[]"); err == nil || !strings.Contains(out, "at least one") {
		t.Errorf("a release of nothing: %s", out)
	}
}
