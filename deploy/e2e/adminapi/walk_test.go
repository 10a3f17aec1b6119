package adminapi

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/testkit"
)

const secret = "the secret of the walk"

func TestPythonCallsEveryMethod(t *testing.T) {
	python, bin := os.Getenv("TANDEM_TEST_PYTHON"), os.Getenv("TANDEM_TEST_BIN")
	if python == "" || bin == "" {
		t.Skip("make admin-api runs this test")
	}
	stubs, root := t.TempDir(), filepath.Join(testkit.ModuleRoot(t), "proto")
	protos, err := filepath.Glob(root + "/tandem/*/v1/*.proto")
	testkit.Must(t, err)
	protos = append(protos, root+"/apache/rocketmq/v2/definition.proto", root+"/apache/rocketmq/v2/service.proto")
	flags := []string{"-m", "grpc_tools.protoc", "-I", root, "--python_out", stubs, "--grpc_python_out", stubs}
	if out, err := exec.CommandContext(t.Context(), python, append(flags, protos...)...).CombinedOutput(); err != nil {
		t.Fatalf("generate the stubs: %v\n%s", err, out)
	}
	for name, form := range map[string]cluster.Form{"services": cluster.Services, "broker": cluster.Broker} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t, bin, form)
			walk := exec.CommandContext(t.Context(), python, "-B", "walk.py",
				s.proxy.ProxyAddr, s.certificate, secret, s.standby.Addr, s.groups[1].Nodes[0].ProxyAddr)
			walk.Env = append(os.Environ(), "PYTHONPATH="+stubs)
			s.serve(walk)
		})
	}
}

const shortGrace = "routeGraceTime=1s"

// site has three nodes in broker-a, which keeps the accounts, and one node with a standby in broker-b.
type site struct {
	t           *testing.T
	groups      []*cluster.Cluster
	proxy       *cluster.Node
	standby     *cluster.Node
	certificate string
}

func start(t *testing.T, bin string, form cluster.Form) *site {
	s, key := &site{t: t, certificate: filepath.Join(t.TempDir(), "proxy.pem")}, rights.NewKey()
	testkit.Must(t, cluster.MakeCertificate(s.certificate))
	var storages, syncs []string
	for i, nodes := range []int{3, 1} {
		l := cluster.NewLauncher(bin, t.TempDir())
		t.Cleanup(func() { l.Close() })
		l.Form, l.Broker = form, fmt.Sprintf("broker-%c", 'a'+i)
		testkit.Must(t, errors.Join(l.SetKeys(key), l.Secure(cluster.Security{Rights: authz.Enforce})))
		settings := smallFiles()
		if nodes > 1 {
			settings = append(settings,
				"ha.masterRole=SYNC_MASTER", "ha.required=1", "ha.refuseWithoutReplicas=true", "ha.failover=true")
		}
		g := l.Group(nodes, settings...)
		s.groups = append(s.groups, g)
		g.AddSyncs(shortGrace, "rights.home="+strings.Join(s.groups[0].SyncAddrs, ","))
		for _, n := range g.Nodes {
			storages, syncs = append(storages, l.Broker+"/"+n.Addr), append(syncs, l.Broker+"/"+n.SyncAddr)
		}
	}
	s.proxy = s.groups[0].Nodes[2]
	s.proxy.Add(cluster.Proxy, "tls.certFile="+s.certificate, "tls.keyFile="+s.certificate)
	s.groups[1].Nodes[0].Add(cluster.Proxy) // The usage is summed over several proxies.
	for _, n := range s.nodes() {
		n.Set(cluster.Proxy, "storages="+strings.Join(storages, ","), "configsyncs="+strings.Join(syncs, ","))
	}
	s.addStandby(s.groups[1])
	saveOldElections(t, s.groups[0].Nodes[0].Dir)
	for _, g := range s.groups {
		testkit.Must(t, errors.Join(g.Heal(), g.Connect(t.Context(), time.Minute)))
	}
	for _, g := range s.groups {
		_, err := g.Ready(t.Context())
		testkit.Must(t, err)
	}
	testkit.Must(t, s.groups[0].AddAccount(t.Context(), &config.Account{Name: "admin", Super: true}, secret))
	return s
}

// addStandby gives a group of one node a standby, which runs as separate services.
func (s *site) addStandby(g *cluster.Cluster) {
	const standbyID = 1000
	s.standby = g.Node(standbyID, s.t.TempDir())
	s.standby.SetForm(cluster.Services, g.Bin)
	s.standby.Set(cluster.Storage, "brokerRole=SLAVE", "configsync.address="+s.standby.SyncAddr)
	s.standby.Set(cluster.Storage, smallFiles()...)
	s.standby.Set(cluster.ConfigSync, shortGrace)
	s.standby.Add(cluster.ConfigSync, "peers="+g.SyncAddrs[0], "rights.home="+strings.Join(s.groups[0].SyncAddrs, ","))
	for _, n := range []*cluster.Node{g.Nodes[0], s.standby} {
		n.SetPeers(g.Addrs)
		n.Set(cluster.Storage, "ha.standby="+s.standby.Addr)
		n.Set(cluster.ConfigSync, "standby="+s.standby.SyncAddr)
	}
}

func smallFiles() []string {
	return []string{"mappedFileSizeCommitLog=32MiB", "mappedFileSizeConsumeQueue=200000"}
}

func (s *site) nodes() []*cluster.Node { return slices.Concat(s.groups[0].Nodes, s.groups[1].Nodes) }

// serve runs the program, and does what it asks for.
func (s *site) serve(program *exec.Cmd) {
	program.Stderr = s.t.Output()
	answers, errIn := program.StdinPipe()
	requests, errOut := program.StdoutPipe()
	testkit.Must(s.t, errors.Join(errIn, errOut, program.Start()))
	s.t.Cleanup(func() { _ = program.Wait() }) // After a failure, the test's context ends the program.
	for lines := bufio.NewScanner(requests); lines.Scan(); fmt.Fprintln(answers, "done") {
		switch verb, address, _ := strings.Cut(lines.Text(), " "); verb {
		case "kill":
			at := slices.IndexFunc(s.nodes(), func(n *cluster.Node) bool { return n.Addr == address })
			for _, p := range s.nodes()[at].Processes() {
				p.Kill()
			}
		case "restart":
			testkit.Must(s.t, errors.Join(s.groups[0].Heal(), s.groups[1].Heal()))
		case "traffic":
			s.traffic(s.groups[0])
			s.traffic(s.groups[1])
		default:
			s.t.Fatalf("the program asks for %q", lines.Text())
		}
	}
	testkit.Must(s.t, errors.Join(program.Wait(), s.groups[0].Deaths(), s.groups[1].Deaths()))
}

// traffic sends five messages to queue 0 of orders, of which the first has 4 MiB, and a delayed one. A member of billing
// turns the first two into dead letters.
func (s *site) traffic(g *cluster.Cluster) {
	ctx, producer := s.t.Context(), g.Client.Producer(client.ProducerOptions{})
	for i := range 6 {
		key := fmt.Sprint("order-", i)
		m := &client.Message{Topic: "orders", QueueId: new(int32(0)), Keys: []string{key}, Body: []byte(key)}
		switch i {
		case 0:
			m.Body = bytes.Repeat([]byte("data"), 1<<20)
		case 5:
			m.Topic, m.Properties = "reminders", map[string]string{"DELAY": "1"}
		}
		_, err := producer.Put(ctx, m)
		testkit.Must(s.t, err)
	}
	co, err := coordinator.Dial(coordinator.Options{
		Storage: g.ClientOptions(g.Addrs...), Config: g.ConfigOptions(g.SyncAddrs...),
	})
	testkit.Must(s.t, err)
	defer co.Close()
	for dead := 0; dead < 2; {
		batch, err := co.Receive(ctx, coordinator.Request{
			Group: "billing", Topic: "orders", ClientID: "worker", MaxMessages: 1, Invisible: time.Hour, Wait: 20 * time.Second,
		})
		testkit.Must(s.t, err)
		batch.Confirm(ctx, len(batch.Messages))
		for _, d := range batch.Messages {
			testkit.Must(s.t, co.DeadLetter(ctx, "billing", "orders", d.Handle))
			dead++
		}
	}
}
