package app

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/statusdelta"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// slavePoll is how often a master asks its slaves what they can serve, and how long it waits for them.
const slavePoll = time.Second

func (c *Config) checkSlaveRead() error {
	return errdefs.Within("accessMessageInMemoryMaxRatio", c.AccessMessageInMemoryMaxRatio, 0, 100)
}

// slaveLogs knows what the slaves of a master can serve. Their acknowledgements do not say that: a slave removes old
// files, and builds its queues, by itself.
type slaveLogs struct {
	known atomic.Pointer[[]store.SlaveLog]

	mu     sync.Mutex
	admins map[string]storagev1.StorageAdminServiceClient // by address; each remembers its slave's epochs
}

func (l *slaveLogs) adminOf(addr string, conn *grpc.ClientConn) storagev1.StorageAdminServiceClient {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.admins == nil {
		l.admins = map[string]storagev1.StorageAdminServiceClient{}
	}
	if l.admins[addr] == nil {
		l.admins[addr] = statusdelta.NewClient(conn)
	}
	return l.admins[addr]
}

func (l *slaveLogs) list() []store.SlaveLog {
	if known := l.known.Load(); known != nil {
		return *known
	}
	return nil
}

func (a *app) slaveReads() store.SlaveReads {
	if !a.cfg.SlaveReadEnable {
		return store.SlaveReads{}
	}
	return store.SlaveReads{
		Cached: service.Memory() / 100 * int64(a.cfg.AccessMessageInMemoryMaxRatio), Slaves: a.slaveLogs.list,
	}
}

// pollSlaves keeps slaveLogs current until ctx ends.
func (a *app) pollSlaves(ctx context.Context) error {
	for backoff.Sleep(ctx, slavePoll) {
		state, slaves := a.role.State(), a.master.Slaves()
		logs := make([]store.SlaveLog, len(slaves))
		var asked sync.WaitGroup
		for i, s := range slaves {
			if epochs := state.Lineage.Epochs; state.Writable && len(epochs) > 0 && !s.Legacy {
				asked.Go(func() { logs[i] = a.slaveLog(ctx, s.Address, epochs[len(epochs)-1].ID) })
			}
		}
		asked.Wait()
		a.slaveLogs.known.Store(&logs)
	}
	return nil
}

// slaveLog is empty unless a slave answers at addr that follows in this epoch and knows of no damage.
func (a *app) slaveLog(ctx context.Context, addr string, epochID uint64) store.SlaveLog {
	conn, err := a.peers.Get(addr)
	if err != nil {
		return store.SlaveLog{}
	}
	ctx, cancel := context.WithTimeout(ctx, slavePoll)
	defer cancel()
	st, err := a.slaveLogs.adminOf(addr, conn).Status(ctx, &storagev1.StatusRequest{})
	link, m := st.GetUpstream().GetState(), st.GetWatermarks()
	follows := link == storagev1.LinkState_LINK_STATE_IN_SYNC || link == storagev1.LinkState_LINK_STATE_CATCHING_UP
	current := slices.ContainsFunc(st.GetEpochs(), func(e *storagev1.Epoch) bool { return e.GetId() == epochID })
	if err != nil || !follows || !current || st.GetDamage() != nil {
		return store.SlaveLog{}
	}
	return store.SlaveLog{Address: addr, From: m.GetFirstOffset(), To: min(m.GetReadableOffset(), m.GetDispatchedOffset())}
}
