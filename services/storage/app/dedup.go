package app

import (
	"cmp"
	"context"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store"
	"github.com/tandemlog/tandem/services/storage/internal/store/dedup"
)

const (
	defaultDedupMemory, maxDedupMemory = 384 << 20, 256 << 30
	// outcomeTime bounds the wait of a duplicate for what has become of its first copy, as other puts may wait behind
	// it.
	outcomeTime = time.Second
)

func (c *Config) checkDedup() error {
	return errdefs.Within("dedupMemory", cmp.Or(c.DedupMemory, dedup.MinMemory), dedup.MinMemory, maxDedupMemory)
}

// dedupMemory is by default half of the memory that a container's heap leaves free, at most.
func (c *Config) dedupMemory() int64 {
	return cmp.Or(int64(c.DedupMemory), min(defaultDedupMemory, machineMemory()/8))
}

// machineMemory is read once, as that takes several files of /proc, and each Status asks for it.
var machineMemory = sync.OnceValue(service.Memory)

func (a *app) openRepeats() (err error) {
	a.dedup, err = dedup.Open(a.fs, a.cfg.StorePathRootDir, a.log, dedup.Options{
		Windows: a.topics.DedupWindows, MaxMemory: a.cfg.dedupMemory(), TicketRules: a.cfg.waitingRules(),
		DispatchedOffset: func() int64 { return a.dispatch.Dispatched().Load() },
		IsInConsumeQueue: func(v *record.View) bool {
			return a.store.CheckQueued(&store.Record{Offset: v.PhysicalOffset, View: *v}) == nil
		},
		Log: a.env.Logger, Meter: a.env.MeterProvider.Meter(scope + "dedup"),
	})
	a.env.Defer("dedup", func(error) error { a.dedup.Close(); return nil })
	return err
}

func (a *app) runRepeats(ctx context.Context) error {
	_ = a.dispatch.Ready() // it sets Dispatched, and the dispatcher reports a failure
	return a.dedup.Run(ctx)
}

// withdrawn is store.Options.Withdrawn. Its error tells a client that the put is not stored, and may be tried again.
func (a *app) withdrawn(ctx context.Context, e waiting.Entry) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, outcomeTime)
	defer cancel()
	withdrawn, err := a.delivery.Withdrawn(ctx, e)
	if err != nil && errdefs.ReasonOf(err) != errdefs.ReasonNotMaster {
		err = derived.ErrIndexBehind.WithMsg("it is not known yet what has become of the first copy").Wrap(err)
	}
	return withdrawn, err
}

func (a *app) dedupStatus() *storagev1.DedupStatus {
	s := a.dedup.Status()
	if s.TopicsWithWindow == 0 {
		return &storagev1.DedupStatus{}
	}
	out := &storagev1.DedupStatus{
		Topics: int32(s.TopicsWithWindow), LongestWindow: durationpb.New(s.LongestWindow),
		Messages: s.Messages, MemoryBytes: s.Memory, MemoryLimit: a.cfg.dedupMemory(), Building: s.Backfilling,
	}
	if s.WindowShortenedTo > 0 {
		out.ShortenedTo = durationpb.New(s.WindowShortenedTo)
	}
	return out
}
