package pauses

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/rights"
)

const (
	brokers  = "broker"
	original = "rocketmq"

	haproxy     = "/usr/sbin/haproxy"
	haproxyFile = "deploy/config/haproxy.cfg"
)

var setups = []string{brokers, "services", "broker-balanced", "services-balanced", original}

func (p plan) balanced() bool { return strings.HasSuffix(p.Setup, "-balanced") }

func (p plan) separate() bool { return strings.HasPrefix(p.Setup, "services") }

// failsOver reports whether the setup survives the loss of its master. RocketMQ runs without a controller.
func (p plan) failsOver() bool { return p.Setup != original }

// addresses returns what the clients of a family are configured with.
func (p plan) addresses(family string) string {
	list := "mq-0:8081;mq-1:8081;mq-2:8081"
	if p.balanced() {
		list = "balancer:8081"
	} else if p.Setup == original {
		list = nameServers
	}
	if family == classicGo { // this client takes a host name only after a scheme, which it then removes
		list = "http://" + strings.ReplaceAll(list, ";", ";http://")
	}
	return list
}

// The files have no key but those that the manual asks for.
const (
	brokerFile = `brokerName: broker-a
nodes: [mq-0, mq-1, mq-2]
storePathRootDir: DATA
telemetry: {debugListen: ":10913"}
`
	storageFile = `brokerName: broker-a
brokerId: ID
brokerRole: ROLE
storePathRootDir: DATA
listen: 0.0.0.0:10911
haListen: 0.0.0.0:10912
advertise: mq-ID:10911
haAdvertise: mq-ID:10912
ha: {peers: ["mq-0:10911", "mq-1:10911", "mq-2:10911"], failover: true}
configsync: {address: "mq-ID:10921"}
`
	configSyncFile = `brokerName: broker-a
brokerId: ID
storePathRootDir: DATA
listen: 0.0.0.0:10921
advertise: mq-ID:10921
peers: [mq-0:10921, mq-1:10921, mq-2:10921]
storage: {address: "mq-ID:10911"}
`
	proxyFile = `listen: 0.0.0.0:8081
storages: [mq-0:10911, mq-1:10911, mq-2:10911]
configsyncs: [mq-0:10921, mq-1:10921, mq-2:10921]
telemetry: {debugListen: ":8083"}
`
	balancedKeys = `classic: {advertise: ["balancer:8081"]}
drainDelay: 3s
`
)

// files returns each Tandem program of a machine with its file, and the environment that HAProxy needs for them.
func (p plan) files() (programs [][2]string, balancerEnv []string) {
	broker, proxy := brokerFile, proxyFile
	if p.balanced() {
		broker += "proxy:\n  " + strings.ReplaceAll(balancedKeys, "\n", "\n  ")
		proxy += balancedKeys
	}
	if p.separate() {
		programs = [][2]string{{"storage", storageFile}, {"configsync", configSyncFile}, {"proxy", proxy}}
		return programs, append(os.Environ(), "HEALTH_PORT=8083")
	}
	return [][2]string{{"broker", broker}}, nil
}

// startServers starts the three nodes, and creates the topics and the consumer groups.
func (s *stage) startServers(ctx context.Context) {
	if s.Setup == original {
		s.startRocketMQ(ctx)
		return
	}
	files, balancerEnv := s.files()
	must.Do(os.WriteFile(s.keyFile(), []byte(rights.NewKey()+"\n"), 0o600))
	key := fmt.Sprintf("rights: {keyFile: %q}\n", s.keyFile())
	for id, role := range roles {
		n := s.newNode(fmt.Sprint("mq-", id))
		fill := strings.NewReplacer("ID", fmt.Sprint(id), "ROLE", role, "DATA", filepath.Join(n.dir, "data"))
		for _, f := range files {
			n.configure(f[0]+".yaml", key+fill.Replace(f[1]), filepath.Join(s.Bin, f[0]), "-config")
		}
		n.start(ctx)
		s.nodes = append(s.nodes, n)
	}
	s.awaitHealth(ctx)
	if s.balanced() {
		balancer := program{name: "haproxy", words: []string{haproxy, "-f", haproxyFile}, env: balancerEnv}
		s.newNode("balancer").launch(ctx, balancer)
	}
	for _, t := range topics {
		s.control(ctx, fmt.Sprintf("topic create %s --queues %d --attribute message.type=%s", t.name, t.queues, t.kind))
	}
	for _, family := range s.families() {
		for _, g := range groupsOf(family) {
			s.control(ctx, fmt.Sprintf("group create %s --orderly=%v", g.Name, g.Ordered))
		}
	}
}

// keyFile is the file of the cluster key, which all machines share.
func (s *stage) keyFile() string { return filepath.Join(s.Dir, "cluster.key") }

// roles has the first role of each node.
var roles = []string{"SYNC_MASTER", "SLAVE", "SLAVE"}

// control runs tandemctl.
func (s *stage) control(ctx context.Context, line string) string {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	words := []string{filepath.Join(s.Bin, "tandemctl"), "--addr", "mq-0:8081,mq-1:8081,mq-2:8081"}
	words = append(words, "--key-file", s.keyFile())
	output, err := cluster.Output(ctx, s.Dir, append(words, strings.Fields(line)...)...)
	must.Dof(err, "%s", output)
	return output
}

func (s *stage) awaitHealth(ctx context.Context) {
	if s.Setup != original { // the start of RocketMQ's servers has waited for them
		s.control(ctx, "status --wait")
	}
}

func (s *stage) isMaster(ctx context.Context, n *node) bool {
	if !s.failsOver() {
		return n == s.nodes[0]
	}
	return regexp.MustCompile(n.Name + `:10911 +\d +SYNC_MASTER`).MatchString(s.control(ctx, "status --wait"))
}
