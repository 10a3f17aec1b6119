package nodes

import (
	"context"
	"time"

	"google.golang.org/grpc"
)

// Watched returns a connection whose calls end as unreachable when replaced reports that another node has taken the
// place of this one. replaced is asked about twice a second while the connection is in use.
func Watched(conn grpc.ClientConnInterface, replaced func() bool) grpc.ClientConnInterface {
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
