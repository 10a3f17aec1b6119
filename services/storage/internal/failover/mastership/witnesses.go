package mastership

import (
	"context"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// A witness calls no node by itself, so a copy of it does harm only if the nodes of a pair reach different processes.
// One witness could then let the master go on alone, while the other one elects the slave.

var errTwoWitnesses = errdefs.New(errdefs.FailedPrecondition, epoch.ReasonSameNode,
	"the nodes of the pair reach different witnesses").
	WithRemedy("the other node reaches a copy of this witness, or this node does. Stop the copy, and let ha.witness " +
		"lead both nodes to the same process")

// witnesses compares the witness of this node with the witness of its peer. The zero value is ready for use.
type witnesses struct {
	mu       sync.Mutex
	process  uint64    // that has last answered this node
	current  bool      // it has answered the last call, with the record that this node goes by
	differ   time.Time // since when the peer names another process; zero: it does not
	isDouble bool      // that has lasted too long for a restart of the witness
}

// noteOwn takes the process that has answered this node, or 0, and reports whether there are two witnesses.
func (w *witnesses) noteOwn(process uint64) (isDouble bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.current = process != 0; w.current && process != w.process {
		w.process, w.differ, w.isDouble = process, time.Time{}, false
	}
	return w.current && w.isDouble
}

// notePeer takes the process that has answered the peer, or 0.
func (w *witnesses) notePeer(process uint64, patience time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case process == 0 || !w.current:
		w.differ = time.Time{}
	case process == w.process:
		w.differ, w.isDouble = time.Time{}, false
	case w.differ.IsZero():
		w.differ = time.Now()
	case time.Since(w.differ) > patience:
		w.isDouble = true
	}
}

// own returns what this node tells its peer.
func (w *witnesses) own() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.current {
		return 0
	}
	return w.process
}

// callWitness calls the witness in the name of this process. It fails where either of them may be a copy.
func (m *Manager) callWitness(ctx context.Context, r epoch.WitnessRequest) (epoch.WitnessAnswer, error) {
	if refusal := m.identity.refusal(); refusal != nil {
		return epoch.WitnessAnswer{}, refusal
	}
	r.Process, r.Address, r.Reached = m.process, m.o.Address, m.identity.reached.Load()
	a, err := m.o.Pair.Consult(ctx, m.o.Pair.Address, r)
	process := a.Process
	if a.Record.ID == 0 || a.Record.ID != m.State().Lineage.Required.Witness {
		process = 0 // While a witness is being replaced there are two, but only one has the pair's record.
	}
	if m.witnesses.noteOwn(process) {
		return epoch.WitnessAnswer{}, errTwoWitnesses
	}
	return a, err
}
