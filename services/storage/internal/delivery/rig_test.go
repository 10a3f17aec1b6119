package delivery

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics"
	"github.com/tandemlog/tandem/services/storage/internal/store"
	"github.com/tandemlog/tandem/services/storage/internal/store/dedup"
)

const (
	rigRoot = "/store"
	// plainTopic has no window, and windowTopic has one of rigWindow.
	plainTopic, windowTopic = "Plain", "Window"
	rigWindow               = 10 * time.Second
	rigGroup                = "shop"
	// The times of checks are the defaults. rigBelieved is the age from which the rollback of a check is recorded.
	rigFirstCheck, rigCheckInterval = 6 * time.Second, 30 * time.Second
	rigBelieved                     = rigFirstCheck + rigCheckInterval
)

// rig is a master without slaves, on a disk in memory. It has to run in a bubble.
type rig struct {
	t      *testing.T
	fs     *memfs.FS
	stop   func()
	guard  guard
	logged strings.Builder
	change func(*Options) // It may be nil.
	// clockAhead is added to the store times, as a time.Duration.
	clockAhead atomic.Int64

	log      *commitlog.Log
	dispatch *derived.Dispatcher
	repeats  *dedup.Filter
	store    *store.Store
	service  *Service
}

// noSlaves is store.Replicas.
type noSlaves struct{}

func (noSlaves) Acked(int) *watermark.Mark { return nil }
func (noSlaves) InSync() int               { return 0 }
func (noSlaves) CountAt(int64) (_, _ int)  { return 0, 0 }

// guard can refuse writes, as a new master does before its slaves have connected.
type guard struct {
	refuses atomic.Bool
	appends atomic.Int64
}

func (*guard) CheckWritable() error { return nil }
func (*guard) EndAppend()           {}

func (g *guard) BeginAppend() error {
	g.appends.Add(1)
	if g.refuses.Load() {
		return errors.New("too few slaves")
	}
	return nil
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, fs: memfs.New()}
	r.start()
	t.Cleanup(func() { r.stop() })
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) start() {
	log, recovery, err := commitlog.Open(r.fs, rigRoot, commitlog.Options{FileSize: 1 << 18, BootID: "boot"})
	r.must(err)
	queues, err := queue.Open(r.fs, rigRoot, queue.Options{
		FileSize: 2000, Clean: recovery.Clean, Checkpoint: log.Checkpoint(),
	})
	r.must(err)
	r.log = log
	r.dispatch, err = derived.New(derived.Options{}, log, queues)
	r.must(err)
	r.openServices(queues)
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for _, run := range []func(context.Context) error{log.Run, queues.Run, r.dispatch.Run, r.service.Run, r.show} {
		wg.Go(func() {
			if err := run(ctx); err != nil && ctx.Err() == nil {
				r.t.Error(err)
			}
		})
	}
	r.stop = func() {
		cancel()
		wg.Wait()
		_, err := r.dispatch.Finish(context.Background())
		r.must(err)
		r.repeats.Close()
		r.must(queues.Close())
		r.must(log.Close(true))
	}
	r.beginEpoch()
}

func (r *rig) openServices(queues *queue.Set) {
	levels, err := record.ParseDelayLevels(record.DefaultDelayLevels)
	r.must(err)
	rules := waiting.Rules{FirstCheck: rigFirstCheck.Milliseconds(), MaxDelay: time.Hour.Milliseconds(), Levels: levels}
	quiet := slog.New(slog.DiscardHandler)
	windows := &dedup.Windows{ByTopic: map[string]time.Duration{windowTopic: rigWindow}}
	r.repeats, err = dedup.Open(r.fs, rigRoot, r.log, dedup.Options{
		Windows: func() *dedup.Windows { return windows }, MaxMemory: dedup.MinMemory, TicketRules: rules,
		DispatchedOffset: func() int64 { return r.dispatch.Dispatched().Load() },
		IsInConsumeQueue: func(*record.View) bool { return true },
	})
	r.must(err)
	r.store, err = store.New(store.Options{
		StoreHost: netip.MustParseAddrPort("127.0.0.1:10911"), Waiting: rules, Dedup: r.repeats,
		Now:       func() time.Time { return time.Now().Add(time.Duration(r.clockAhead.Load())) },
		Withdrawn: func(ctx context.Context, e waiting.Entry) (bool, error) { return r.service.Withdrawn(ctx, e) },
	}, r.log, noSlaves{}, queues, topics.NewStatic(1, nil), &r.guard)
	r.must(err)
	index := waiting.New(r.fs, rigRoot, waiting.Options{Rules: rules, Start: r.log.FirstOffset, Log: quiet})
	o := Options{
		CheckInterval: rigCheckInterval, MaxChecks: 2, Window: r.repeats.TopicWindow, Rules: rules,
		Log:   slog.New(slog.NewTextHandler(&r.logged, nil)),
		Queue: func(_ context.Context, _ string, id int32) (int32, error) { return id, nil },
	}
	if r.change != nil {
		r.change(&o)
	}
	r.service, err = New(o, r.log, r.store, index, r.dispatch.Add("waiting", index, derived.AtOnce))
	r.must(err)
}

// show makes readable what is written, as the role of an asynchronous master does.
func (r *rig) show(ctx context.Context) error {
	for ctx.Err() == nil {
		end := r.log.End()
		r.log.SetReadable(end)
		_ = r.log.Written().Wait(ctx, end+1) // a truncation ends it too
	}
	return nil
}

func (r *rig) beginEpoch() {
	r.log.SetReadable(r.log.End())
	r.must(r.dispatch.CatchUp(r.t.Context(), r.log.End()))
	r.must(r.store.BeginEpoch(r.log.End(), r.log.End()))
	synctest.Wait()
}

// truncate does what a change of the master does to a node that has more than the next master.
func (r *rig) truncate(to int64) {
	r.must(r.log.Truncate(to))
	r.must(r.dispatch.Truncated(to))
	r.repeats.Truncated(to)
	r.beginEpoch()
}

// put stores a message, and returns its result.
func (r *rig) put(m *store.Message) store.Result {
	p, err := r.store.Begin(r.t.Context(), m, store.Wait{})
	r.must(err)
	result, err := r.store.Finish(r.t.Context(), &p)
	r.must(err)
	return result
}

// records visits the log from an offset on.
func (r *rig) records(from int64, visit func(*record.View)) {
	all := derived.Records{Viewer: r.log, End: r.log.End}
	for err := error(nil); from < r.log.End(); r.must(err) {
		from, err = all.Scan(from, visit)
	}
}
