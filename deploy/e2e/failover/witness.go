package failover

import (
	"context"
	"log"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

const (
	// witnessID stands for the witness of a pair where a fault names a node.
	witnessID = -1
	// hostID is the node that is the witness of the other pair, in the layout mutual.
	hostID = 0
)

// witness is the third voter of a pair.
type witness struct {
	*cluster.Witness              // nil: it is a node of the other pair
	links            cluster.Mesh // from each node to witnessID
	admin            storagev1.StorageAdminServiceClient
}

// linkTo returns the witness at an address, with a link from each node.
func (c *group) linkTo(addr string) *witness {
	w := &witness{links: cluster.Mesh{}, admin: storagev1.NewStorageAdminServiceClient(must.Get(c.Dial(addr)))}
	for id := range c.copies {
		w.links[[2]int{id, witnessID}] = must.Get(c.Link(addr))
	}
	return w
}

// startWitness starts a process that is only a witness. A node uses it once it is configured and started again.
func (c *group) startWitness(name string) {
	process := c.Witness(name, "brokerClusterName=torture")
	c.witness = c.linkTo(process.Addr)
	c.witness.Witness = process
	must.Do(process.Start())
}

// addNeighbour makes the other pair of the layout mutual. Each pair has its own load and history.
func (t *trial) addNeighbour(l *cluster.Launcher) {
	l.Broker = "broker-b"
	other := newTrial(newGroup(t.ctx, l, t.settings), &outcome{},
		log.New(t.log.Writer(), t.log.Prefix()+l.Broker+" ", t.log.Flags()))
	other.ctx, other.abort = t.ctx, t.abort
	t.neighbour, other.neighbour = other, t
	t.witness, other.witness = t.linkTo(other.Addrs[hostID]), other.linkTo(t.Addrs[hostID])
	other.start()
}

// addOutcome adds what the other pair has shown in the same steps.
func (t *trial) addOutcome(other *trial) {
	for _, violation := range other.bad {
		t.bad.Add("%s: %s", other.Broker, violation)
	}
	for i := range min(len(t.pauses), len(other.pauses)) {
		t.pauses[i] = max(t.pauses[i], other.pauses[i])
	}
	t.producers, t.readers = max(t.producers, other.producers), max(t.readers, other.readers)
	t.changes, t.confirmed, t.reads = t.changes+other.changes, t.confirmed+other.confirmed, t.reads+other.reads
}

// witnessed returns the nodes that have every confirmed message, as the witness says; nil without an answer.
func (t *trial) witnessed() []int64 {
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	st, _ := t.witness.admin.Status(ctx, &storagev1.StatusRequest{})
	for _, p := range st.GetWitnessedPairs() {
		if p.GetBrokerName() == t.Broker {
			return p.GetNodes()
		}
	}
	return nil
}

// excuse takes the time since the last begin or end of a fault out of the bounds, if the only node under a fault has
// been alone: the other node may not take over then. The first fault of a step meets a pair that is ready, and has no
// such excuse. excuse is called before each begin and end of a fault, when the witness has had the most time to settle.
func (t *trial) excuse() {
	if t.witness == nil || t.faults < 2 || len(t.hit) != 1 || t.hit[witnessID] {
		return
	}
	if nodes := t.witnessed(); len(nodes) == 1 && t.hit[int(nodes[0])] {
		t.log.Printf("only n%d had every confirmed message: the last %v do not count", nodes[0], time.Since(t.changed))
		t.quorate[len(t.quorate)-1].to = t.changed
		t.quorate = append(t.quorate, span{from: time.Now()})
	}
}

// awaitAlone waits until a master confirms without its slave. The witness must have saved that before.
func (t *trial) awaitAlone(id int) {
	t.await("a master that is alone", func() bool {
		st, _ := t.status(t.ctx, id)
		return st.GetFailover().GetWitness().GetAlone()
	})
	t.await("the witness's record of that master", func() bool { return slices.Equal(t.witnessed(), []int64{int64(id)}) })
}

// awaitReason waits until the master gives this reason why its group is not ready.
func (t *trial) awaitReason(reason string) {
	t.await("group_reason "+reason, func() bool {
		st, _ := t.status(t.ctx, t.role(0))
		return !st.GetFailover().GetGroupReady() && st.GetFailover().GetGroupReason() == reason
	})
}
