package interop

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// Brokers in controller mode speak another protocol on the same port. Its first four bytes are a state, 1 or 2, which are those
// of a plain report of 4 or 8 GiB: there a log must end for the two to be mistaken for each other.
const (
	handshakeReport = 4 << 30
	transferReport  = 8 << 30
	logFileSize     = 256 << 10
)

// controllerRemedy is what each refusal must name.
const controllerRemedy = "enableControllerMode=false"

// mode is the story of controlled.
type mode struct {
	*stage
	controller *spawn.Process // a name server that is the controller too
	settings   []string       // of its brokers
	nameServer string
	master     *broker
}

// controlled has brokers in controller mode on either side of Tandem.
func controlled(ctx context.Context, s *stage, version string) string {
	m := &mode{stage: s}
	steps(ctx, m.begin, m.refusedSlave, m.refusedMaster)
	return fmt.Sprintf("RocketMQ %s brokers in controller mode are refused by name on either side of Tandem, "+
		"and no put is confirmed for them", version)
}

// begin starts a controller and a master, whose log begins at 8 GiB.
func (m *mode) begin(ctx context.Context) {
	port := must.Get(m.ports.Take(1))
	addr := spawn.Loopback(port)
	m.controller, m.nameServer = m.stage.nameServer(ctx, m.q, "enableControllerInNamesrv=true",
		"controllerDLegerGroup=group", "controllerDLegerSelfId=n0", "controllerDLegerPeers=n0-"+addr)
	m.settings = []string{
		"enableControllerMode=true", "controllerAddr=" + addr, "namesrvAddr=" + m.nameServer,
		"brokerId=-1", "brokerRole=SLAVE", "inSyncReplicas=2", "slaveTimeout=1000",
	}
	store := filepath.Join(m.dir, "master", "store")
	beginAt(store, transferReport)
	m.master = m.broker(ctx, m.q, "master", store, m.settings...)
}

// beginAt makes a store whose log begins, and so far ends, at an offset.
func beginAt(store string, offset int64) {
	name := filepath.Join(store, "commitlog", fmt.Sprintf("%020d", offset))
	must.Do(write(name, nil))
	must.Do(os.Truncate(name, logFileSize))
}

// refusedSlave has Tandem follow the master.
func (m *mode) refusedSlave(ctx context.Context) {
	c := m.rocketClient(ctx, m.q, m.nameServer)
	c.ask(ctx, "broker broker-a") // the controller has made it the master
	c.ask(ctx, "topic %s %s 4", m.master.addr, oldTopic)
	c.expect(ctx, 1, oldTopic, "FLUSH_SLAVE_TIMEOUT")
	store := filepath.Join(m.dir, "tandem-slave")
	masterLog := os.DirFS(filepath.Join(m.master.store, "commitlog"))
	must.Do(os.CopyFS(filepath.Join(store, "commitlog"), masterLog))
	n := m.tandem(ctx, store, legacyMaster(m.master.haAddr)...)
	n.await(ctx, "refusing its master", func(st *client.NodeStatus) bool {
		return strings.Contains(st.GetUpstream().GetRemedy(), controllerRemedy)
	})
	c.expect(ctx, 3, oldTopic, "FLUSH_SLAVE_TIMEOUT")
	m.say("a Tandem slave refuses a master in controller mode, which goes on to answer FLUSH_SLAVE_TIMEOUT")
	must.Do(c.Kill())
	stop(ctx, n)
}

// refusedMaster has a slave of the master take Tandem for it: the controller and the master end, and Tandem is at its address.
func (m *mode) refusedMaster(ctx context.Context) {
	slave := m.broker(ctx, m.q, "slave", filepath.Join(m.dir, "slave", "store"), m.settings...)
	newWalker(slave.store).reach(ctx, "the slave following its master", newWalker(m.master.store).end())
	must.Do(m.controller.Kill())
	must.Do(m.master.Kill())
	store := filepath.Join(m.dir, "tandem-master")
	beginAt(store, handshakeReport)
	n := m.writable(ctx, store, "brokerRole=SYNC_MASTER", legacySlaves, legacyPeers)
	link := must.Get(faults.NewLink(int(netip.MustParseAddrPort(m.master.haAddr).Port()), n.at.HAAddr))
	go link.Run()
	defer link.Close()
	must.Do(n.Printed(ctx, controllerRemedy))
	p := &putter{stage: m.stage, topic: newTopic, p: n.Producer(client.ProducerOptions{SlaveTimeout: putWait})}
	p.all(ctx, 3, client.StatusSlaveNotAvailable)
	m.say("a Tandem master refuses a slave in controller mode and answers SLAVE_NOT_AVAILABLE")
	stop(ctx, n)
}
