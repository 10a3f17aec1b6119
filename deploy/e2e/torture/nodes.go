package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/faults"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// node is one storage process.
type node struct {
	faults.Process
	id   int
	dir  string // of the data
	addr string // gRPC, not through a link

	program         string // the storage of this tree
	ha, haAdvertise string
	peers           []string

	sync     faults.Process // the config sync node beside it, where the cluster has them
	syncAddr string
}

// settings are what differs between clusters.
type settings struct {
	refuse           bool
	flush            string
	copies, required int
	logSize          int64 // maxLogSize; 0: no retention, and no messages that wait

	failover    bool // no operator promotes, all times are the defaults, and the load is paced
	configSync  bool
	syncTimeout time.Duration // ha.configSyncTimeout, with failover
	smallDisk   bool          // n0 has a disk that can be filled
	release1    string        // the storage of release 1, to be run in place of this tree's
}

// slaveGone is the silence after which a master gives a slave up.
const slaveGone = 700 * time.Millisecond

// configure sets a node up for its next start. Without failover times are short, so that a round sees links being
// given up.
func (n *node) configure(s settings) error {
	n.Bin = cmp.Or(s.release1, n.program)
	role := "SLAVE"
	if n.id == 0 {
		role = "SYNC_MASTER"
	}
	text := fmt.Sprintf(`brokerClusterName: torture
brokerName: broker-a
brokerId: %d
brokerRole: %s
storePathRootDir: %s
listen: %s
haListen: %s
haAdvertise: %s
flushDiskType: %s
mappedFileSizeCommitLog: 1MiB
mappedFileSizeConsumeQueue: 6000
maxMessageSize: 64KiB
defaultTopicQueueNums: %d
telemetry:
  debugListen: 127.0.0.1:0
ha:
  peers: [%s]
  masterRole: SYNC_MASTER
  required: %d
  refuseWithoutReplicas: %t
`, n.id, role, n.dir, n.addr, n.ha, n.haAdvertise, s.flush, queues, strings.Join(n.peers, ", "), s.required, s.refuse)
	if !s.failover {
		text += fmt.Sprintf("haSendHeartbeatInterval: 100ms\nhaHousekeepingInterval: %v\nslaveTimeout: 500ms\n", slaveGone)
	} else if s.release1 == "" {
		text += fmt.Sprintf("  failover: true\n  configSyncTimeout: %v\n", s.syncTimeout)
	}
	if s.logSize > 0 {
		text += fmt.Sprintf("maxLogSize: %dMiB\ncleanResourceInterval: 100ms\n", s.logSize>>20) +
			"transactionTimeOut: 100ms\ntransactionCheckInterval: 100ms\ntransactionCheckMax: 10000\n"
	}
	if s.configSync {
		text += "configsync:\n  address: " + n.syncAddr + "\n"
	}
	return os.WriteFile(n.Config, []byte(text), 0o600)
}

func (n *node) writeSyncConfig(peers []string) error {
	return os.WriteFile(n.sync.Config, fmt.Appendf(nil, `brokerClusterName: torture
brokerName: broker-a
brokerId: %d
storePathRootDir: %s
listen: %s
peers: [%s]
storage:
  address: %s
telemetry:
  debugListen: 127.0.0.1:0
`, n.id, n.dir, n.syncAddr, strings.Join(peers, ", "), n.addr), 0o600)
}

// portsOfNode are gRPC, the raw port, and gRPC of config sync.
const portsOfNode = 3

func newNode(bin, dir string, id, port int) *node {
	name := "n" + strconv.Itoa(id)
	path := filepath.Join(dir, name)
	return &node{
		Process: faults.Process{Name: name, Config: path + ".yaml", Log: path + ".log"},
		sync: faults.Process{
			Name: name + "-sync", Bin: filepath.Join(bin, "configsync"), Config: path + "-sync.yaml", Log: path + "-sync.log",
		},
		id: id, dir: path, program: filepath.Join(bin, "storage"),
		addr: spawn.Loopback(port), ha: spawn.Loopback(port + 1), syncAddr: spawn.Loopback(port + 2),
	}
}
