package app

import (
	"context"
	"slices"
	"sync"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
)

// peerReadTimeout is how long another node may take to read a record that is damaged here.
const peerReadTimeout = 2 * time.Second

// openInspector needs the log and the queues.
func (a *app) openInspector() (err error) {
	dispatched := func() int64 { return a.dispatch.Dispatched().Load() }
	a.scrubs, err = check.NewScrubber(commitlog.Background{Log: a.log}, a.queues, dispatched, a.cfg.levels,
		a.env.MeterProvider.Meter(scope+"check"))
	a.inspector = check.NewDamageInspector(a.damage, a.scrubs, a.env.Logger)
	return err
}

func (a *app) runInspector(ctx context.Context) error { return a.inspector.Run(ctx, a.readAtPeers) }

// recordSkippedDamage lists a damaged range that the dispatcher has met, such as one that a slave has just copied.
func (a *app) recordSkippedDamage(from, to int64) {
	a.damage.AddRange(check.ByDispatch, from, to)
	a.inspector.InspectLater(from)
}

// readAtPeers has the other nodes read a record that is damaged here, so that each reports its own copy if that is
// damaged too. A master sends its log unchecked, and would not learn otherwise that a slave has copied damage.
func (a *app) readAtPeers(ctx context.Context, offset int64) {
	ctx, cancel := context.WithTimeout(ctx, peerReadTimeout)
	defer cancel()
	var reads sync.WaitGroup
	for _, addr := range a.otherNodes() {
		reads.Go(func() {
			if conn, err := a.peers.Get(addr); err == nil {
				_, _ = storagev1.NewMessageServiceClient(conn).GetByOffset(ctx, &storagev1.GetByOffsetRequest{Offset: offset})
			}
		})
	}
	reads.Wait()
}

// otherNodes returns the addresses of the nodes that may have a copy of the log.
func (a *app) otherNodes() []string {
	peers := slices.Clone(a.cfg.ownSite())
	if m := a.cfg.Master; m.Address != "" && !m.Legacy && !slices.Contains(peers, m.Address) {
		peers = append(peers, m.Address)
	}
	return slices.DeleteFunc(peers, func(addr string) bool { return addr == a.cfg.Advertise })
}

// copiesAtPeers returns the bytes [from, to) of the log from each other node that has them and answers in time.
func (a *app) copiesAtPeers(ctx context.Context, from, to int64) [][]byte {
	ctx, cancel := context.WithTimeout(ctx, peerReadTimeout)
	defer cancel()
	peers := a.otherNodes()
	copies := make([][]byte, len(peers))
	var reads sync.WaitGroup
	for i, addr := range peers {
		reads.Go(func() {
			copies[i], _ = a.repairer.ReadFromPeer(ctx, addr, from, to) // The archiver asks again while damage is left.
		})
	}
	reads.Wait()
	return copies
}
