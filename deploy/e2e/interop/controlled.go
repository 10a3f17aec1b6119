package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/faults"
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
func controlled(ctx context.Context, s *stage, version string) (string, error) {
	m := &mode{stage: s}
	if err := steps(ctx, m.begin, m.refusedSlave, m.refusedMaster); err != nil {
		return "", err
	}
	return fmt.Sprintf("RocketMQ %s brokers in controller mode are refused by name on either side of Tandem, "+
		"and no put is confirmed for them", version), nil
}

// begin starts a controller and a master, whose log begins at 8 GiB.
func (m *mode) begin(ctx context.Context) error {
	port, err := m.ports.Take(1)
	if err != nil {
		return err
	}
	addr := spawn.Loopback(port)
	m.controller, m.nameServer, err = m.stage.nameServer(ctx, m.q, "enableControllerInNamesrv=true",
		"controllerDLegerGroup=group", "controllerDLegerSelfId=n0", "controllerDLegerPeers=n0-"+addr)
	if err != nil {
		return err
	}
	m.settings = []string{
		"enableControllerMode=true", "controllerAddr=" + addr, "namesrvAddr=" + m.nameServer,
		"brokerId=-1", "brokerRole=SLAVE", "inSyncReplicas=2", "slaveTimeout=1000",
	}
	store := filepath.Join(m.dir, "master", "store")
	if err := beginAt(store, transferReport); err != nil {
		return err
	}
	m.master, err = m.broker(ctx, m.q, "master", store, m.settings...)
	return err
}

// beginAt makes a store whose log begins, and so far ends, at an offset.
func beginAt(store string, offset int64) error {
	name := filepath.Join(store, "commitlog", fmt.Sprintf("%020d", offset))
	if err := write(name, nil); err != nil {
		return err
	}
	return os.Truncate(name, logFileSize)
}

// refusedSlave has Tandem follow the master.
func (m *mode) refusedSlave(ctx context.Context) error {
	c, err := m.rocketClient(ctx, m.q, m.nameServer)
	if err != nil {
		return err
	}
	if _, _, err := c.Ask(ctx, "broker broker-a"); err != nil { // the controller has made it the master
		return err
	}
	if _, _, err := c.Ask(ctx, "topic %s %s 4", m.master.addr, oldTopic); err != nil {
		return err
	}
	if err := c.expect(ctx, 1, oldTopic, "FLUSH_SLAVE_TIMEOUT"); err != nil {
		return fmt.Errorf("without a slave: %w", err)
	}
	store := filepath.Join(m.dir, "tandem-slave")
	masterLog := os.DirFS(filepath.Join(m.master.store, "commitlog"))
	if err := os.CopyFS(filepath.Join(store, "commitlog"), masterLog); err != nil {
		return err
	}
	n, err := m.tandem(ctx, store, legacyMaster(m.master.haAddr)...)
	if err != nil {
		return err
	}
	refused := n.await(ctx, "refusing its master", func(st *client.NodeStatus) bool {
		return strings.Contains(st.GetUpstream().GetRemedy(), controllerRemedy)
	})
	if err := errors.Join(refused, c.expect(ctx, 3, oldTopic, "FLUSH_SLAVE_TIMEOUT")); err != nil {
		return fmt.Errorf("with Tandem as its slave: %w", err)
	}
	m.say("a Tandem slave refuses a master in controller mode, which goes on to answer FLUSH_SLAVE_TIMEOUT")
	return errors.Join(c.Kill(), n.Stop(ctx))
}

// refusedMaster has a slave of the master take Tandem for it: the controller and the master end, and Tandem is at its address.
func (m *mode) refusedMaster(ctx context.Context) error {
	slave, err := m.broker(ctx, m.q, "slave", filepath.Join(m.dir, "slave", "store"), m.settings...)
	if err != nil {
		return err
	}
	end, err := newWalker(m.master.store).end()
	if err != nil {
		return err
	}
	log := newWalker(slave.store)
	err = await(ctx, "the slave following its master", func() (bool, error) {
		at, err := log.end()
		return at == end, err
	})
	if err != nil {
		return err
	}
	if err := errors.Join(m.controller.Kill(), m.master.Kill()); err != nil {
		return err
	}
	store := filepath.Join(m.dir, "tandem-master")
	if err := beginAt(store, handshakeReport); err != nil {
		return err
	}
	n, err := m.writable(ctx, store, "brokerRole=SYNC_MASTER", "ha.legacySlaves=true")
	if err != nil {
		return err
	}
	link, err := faults.NewLink(int(netip.MustParseAddrPort(m.master.haAddr).Port()), n.at.HAAddr)
	if err != nil {
		return err
	}
	go link.Run()
	defer link.Close()
	refused := n.Printed(ctx, controllerRemedy)
	p := &putter{stage: m.stage, topic: newTopic, p: n.Producer(client.ProducerOptions{SlaveTimeout: putWait})}
	if err := errors.Join(refused, p.all(ctx, 3, client.StatusSlaveNotAvailable)); err != nil {
		return fmt.Errorf("with the broker as slave of Tandem: %w", err)
	}
	m.say("a Tandem master refuses a slave in controller mode and answers SLAVE_NOT_AVAILABLE")
	return n.Stop(ctx)
}
