package nodes

import (
	"context"
	"time"

	"google.golang.org/grpc"
)

// Watched returns a connection whose calls end as unreachable when replaced reports that another node has taken the
// place of this one. replaced is asked about twice a second while the connection is in use.
func Watched(conn grpc.ClientConnInterface, replaced func() bool) *Watch {
	return &watch{
		conn: conn, calls: map[context.Context]context.CancelCauseFunc{},
		check: func() (bool, time.Duration) { return replaced(), watchEvery },
	}
}

// MasterOf returns the writable master, if its epoch is at least this one.
func (s Storages) MasterOf(ctx context.Context, epoch int64) (*Node, error) {
	best, replies := s.search(ctx)
	if best == nil {
		return nil, noMaster(replies)
	}
	for _, r := range replies {
		if r.Node == best && lastEpoch(r.Status) >= epoch {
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
