package mastership

import (
	"context"
	"errors"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/epoch"
)

// ErrWrongCluster says that the caller is not of this node's set.
var ErrWrongCluster = errdefs.New(errdefs.FailedPrecondition, epoch.ReasonWrongCluster, "the caller belongs to another cluster or broker").
	WithRemedy("check cluster, brokerName and ha.peers")

// ErrTooFar says that no promotion can have led to the epoch that a caller wants promised. Metadata: epoch, known.
var ErrTooFar = errdefs.New(errdefs.OutOfRange, epoch.ReasonEpochTooFar, "the epoch lies too far above every one that this node and its peers know of").
	WithRemedy("find out who asks: a node of this group asks for one more than its peers know of. Then promote the node that is to be master")

// OnPromise answers a peer. Before it accepts an epoch, it saves the promise and closes all links; a master also becomes a slave
// and its waiting puts end. An error means that nothing was promised, or that the disk may hold the promise.
func (m *Manager) OnPromise(ctx context.Context, r epoch.PromiseRequest) (h epoch.PeerState, err error) {
	if r.Cluster != m.o.Cluster || r.BrokerName != m.o.BrokerName {
		return h, ErrWrongCluster.With("cluster", m.o.Cluster).With("broker_name", m.o.BrokerName)
	}
	if r.NodeID == m.o.NodeID {
		return h, errdefs.Invalid("node_id", "%d is this node's too", r.NodeID)
	}
	call := &promiseCall{request: r}
	if err = m.send(ctx, call); errors.Is(err, ErrTooFar) && m.set.N() > 1 {
		set := m.set
		set.Timeout /= 3 // of what the caller gives this node to answer
		call.peers = set.Poll(ctx, epoch.Key{}).Peers
		err = m.send(ctx, call)
	}
	return call.state, err
}

// promise promises the epoch of r if the lineage and the peers' states allow it.
func (m *Manager) promise(r epoch.PromiseRequest, peers []epoch.PeerState) (h epoch.PeerState, err error) {
	d := epoch.DecidePromise(m.lin, r, peers)
	if d.TooFar {
		return h, ErrTooFar.With("epoch", r.Epoch.Number).With("known", epoch.Top(m.lin, peers))
	}
	if err := m.applyPromise(d); err != nil {
		return h, err
	}
	h = m.ownState()
	h.Accepted = d.Accepted
	return h, nil
}

// applyPromise carries out d: it saves the promise, then ends what belongs to an older epoch.
func (m *Manager) applyPromise(d epoch.PromiseDecision) error {
	switch {
	case d.StepDown:
		if err := m.stepDown(d.Next, ErrSteppedDown); err != nil {
			return err
		}
	case d.Changed:
		if err := m.save(d.Next); err != nil {
			return err
		}
	}
	if d.DropLinks {
		m.dropFollowers(ErrPromised)
	}
	if d.StepDown || d.DropLinks {
		m.stopTask(ErrPromised)
	}
	return nil
}

// ownState returns what this node says of itself.
func (m *Manager) ownState() epoch.PeerState {
	return epoch.PeerState{
		NodeID: m.o.NodeID, Epochs: m.lin.Epochs, Promised: m.lin.Promised, End: m.log.End(), First: m.log.FirstOffset(),
		Complete: m.lin.Complete(), WritableMaster: m.writable, HAAddress: m.o.HAAddress, FileSize: m.log.FileSize(), Empty: m.lin.Empty,
		Required: m.o.Required, InForce: m.lin.Required,
	}
}
