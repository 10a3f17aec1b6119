package nodes

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// idleHeader marks a call that no consumer waits for. A proxy without clients keeps such a stream open.
const idleHeader = "x-tandem-idle"

// Watched returns a connection whose calls end as unreachable when replaced reports that another node has taken the
// place of this one. replaced is asked about twice a second while the connection is in use. Its argument says
// that all calls have idleHeader.
func Watched(conn grpc.ClientConnInterface, replaced func(idle bool) bool) *Watch {
	w := &watch{conn: conn, calls: map[context.Context]context.CancelCauseFunc{}}
	w.check = func(bool) (bool, time.Duration) { return replaced(w.idle.Load()), watchEvery }
	return w
}

// hasAwaitedCall reports whether a call lacks idleHeader. w.mu is held.
func (w *watch) hasAwaitedCall() bool {
	for ctx := range w.calls {
		if headers, _ := metadata.FromOutgoingContext(ctx); len(headers[idleHeader]) == 0 {
			return true
		}
	}
	return false
}

// MasterOf returns the writable master, if its epoch is at least this one, and if its log has no other epoch with this
// number. An id of 0 stands for any.
func (s Storages) MasterOf(ctx context.Context, epoch int64, id uint64) (*Node, error) {
	best, replies := s.search(ctx)
	if best == nil {
		return nil, noMaster(replies)
	}
	isOther := func(e *storagev1.Epoch) bool { return e.GetEpoch() == epoch && id != 0 && e.GetId() != id }
	for _, r := range replies {
		switch {
		case r.Node != best:
		case slices.ContainsFunc(r.Status.GetEpochs(), isOther):
			return nil, ErrNoMaster.WithMsg("the log of %s has another epoch %d than the coordinator", best.Addr, epoch).
				WithRemedy("look for two masters: `tandemctl status`")
		case lastEpoch(r.Status) >= epoch:
			return best, nil
		}
	}
	return nil, ErrNoMaster.WithMsg("%s is the master of an epoch before %d", best.Addr, epoch).
		WithRemedy("name all storages of the broker")
}

// Numbered returns the storage with a node id, if its log ends in this epoch.
func (s Storages) Numbered(ctx context.Context, id, epoch int64) (*Node, error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	found := make(chan *Node, len(s.Addresses()))
	for _, addr := range s.Addresses() { // the answer of a master that hangs is not waited for
		go func() {
			r := s.Ask(ctx, addr)
			if r.Err != nil || r.Status.GetNodeId() != id || lastEpoch(r.Status) != epoch {
				r.Node = nil
			}
			found <- r.Node
		}()
	}
	for range s.Addresses() {
		if n := <-found; n != nil {
			return n, nil
		}
	}
	return nil, ErrNoMaster.WithMsg("node %d stands in for the master, and its storage is not reached", id).
		WithRemedy("name all storages of the broker")
}
