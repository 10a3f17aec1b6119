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

// ErrNoteNotSafe says that the next master might not learn of this node's note of the tables.
var ErrNoteNotSafe = errdefs.New(errdefs.Unavailable, "NOTE_NOT_SAFE",
	"too few storages have saved the note of the tables in this epoch").
	WithRemedy("start the slaves, and repeat the change at the master")

const (
	// notePause lies between two looks at something that a note waits for.
	notePause = 20 * time.Millisecond
	// tablesWait is how long a switch gives the local config sync node to get the changes that were just noted.
	tablesWait = time.Second
)

// IsMasterOf reports whether this node accepts writes in an epoch, and has promised no later one.
func (m *Manager) IsMasterOf(number int64) bool {
	st := m.State()
	return st.leads && st.Lineage.Writable && st.Lineage.HighestEpoch().Number == number
}

// SpreadNote returns nil when as many slaves as a put needs have saved the present note of the tables, before they or
// this master have promised a later epoch. Every election then includes a node that has the note. With onlyAlone, it
// fails unless this master confirms puts alone.
func (m *Manager) SpreadNote(ctx context.Context, number int64, onlyAlone bool) error {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan int64, len(m.o.Peers))
	for _, addr := range m.o.Peers {
		calls.Go(func() {
			for again := !onlyAlone; again; again = backoff.Sleep(ctx, notePause) {
				if id, saved := m.saveNoteAt(ctx, addr, number); saved {
					answers <- id
					return
				}
			}
		})
	}
	for savedBy := map[int64]bool{}; ctx.Err() == nil && m.IsMasterOf(number); {
		alone := false
		m.consult(func(e *epoch.Elector, s epoch.Self) { alone = e.ConfirmTablesAlone(s) })
		if alone || len(savedBy) >= m.o.Required {
			return nil
		}
		if onlyAlone {
			break
		}
		select {
		case id := <-answers:
			savedBy[id] = true
		case <-time.After(notePause):
		}
	}
	return ErrNoteNotSafe
}

// saveNoteAt sends the note to a peer's listed address. It reports whether the peer has saved it within an epoch.
func (m *Manager) saveNoteAt(ctx context.Context, addr string, number int64) (nodeID int64, saved bool) {
	r := m.request(epochs.Key{})
	r.SaveNote = true
	if _, err := m.set.Promise(ctx, addr, r); err != nil {
		return 0, false
	}
	// A peer reads its epoch before it takes the note, so only a second answer shows that the note came first.
	h, err := m.set.Promise(ctx, addr, m.request(epochs.Key{}))
	return h.NodeID, err == nil && m.set.check(h) == nil && h.HighestEpoch().Number <= number
}
