package mastership

import (
	"context"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// ErrVersionNotReplicated says that the next master might not learn of this node's committed table version.
var ErrVersionNotReplicated = errdefs.New(errdefs.Unavailable, "NOTE_NOT_SAFE",
	"too few storages have saved the note of the tables in this epoch").
	WithRemedy("start the slaves, and repeat the change at the master")

const (
	// versionPollPause is the pause between two checks whether a table version has arrived.
	versionPollPause = 20 * time.Millisecond
	// tablesWait is how long a site switch gives the local config sync node to get the latest committed changes.
	tablesWait = time.Second
)

// IsMasterOfEpoch reports whether this node accepts writes in an epoch, and has promised no later one.
func (m *Manager) IsMasterOfEpoch(number int64) bool {
	st := m.State()
	return st.isCurrentMaster && st.Lineage.WasWritable && st.Lineage.HighestEpoch().Number == number
}

// ReplicateTableVersion returns nil when as many slaves as a put needs have saved the committed table version, before
// they or this master have promised a later epoch. Every election then includes a node that has the version. With
// onlyAlone, it fails unless this master confirms puts alone.
func (m *Manager) ReplicateTableVersion(ctx context.Context, number int64, onlyAlone bool) error {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan int64, len(m.opts.Peers))
	for _, addr := range m.opts.Peers {
		calls.Go(func() {
			for again := !onlyAlone; again; again = backoff.Sleep(ctx, versionPollPause) {
				if id, saved := m.saveTableVersionOnPeer(ctx, addr, number); saved {
					answers <- id
					return
				}
			}
		})
	}
	for savedBy := map[int64]bool{}; ctx.Err() == nil && m.IsMasterOfEpoch(number); {
		alone := false
		m.withElector(func(e *epoch.Elector, s epoch.LocalState) { alone = e.TryConfirmTablesAlone(s) })
		if alone || len(savedBy) >= m.opts.RequiredSlaves {
			return nil
		}
		if onlyAlone {
			break
		}
		select {
		case id := <-answers:
			savedBy[id] = true
		case <-time.After(versionPollPause):
		}
	}
	return ErrVersionNotReplicated
}

// saveTableVersionOnPeer sends the version to a peer, and reports whether the peer has saved it within this epoch.
func (m *Manager) saveTableVersionOnPeer(ctx context.Context, addr string, number int64) (nodeID int64, saved bool) {
	r := m.promiseRequest(epochs.Key{})
	r.MustSaveTableVersion = true
	if _, err := m.peers.Promise(ctx, addr, r); err != nil {
		return 0, false
	}
	// A peer reads its epoch before it saves the version, so only a second answer shows that the save came first.
	h, err := m.peers.Promise(ctx, addr, m.promiseRequest(epochs.Key{}))
	return h.NodeID, err == nil && m.peers.validateAnswer(h) == nil && h.HighestEpoch().Number <= number
}
