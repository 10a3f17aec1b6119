package coordinator

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/api"
	"github.com/tandemlog/tandem/services/configsync/internal/notes"
	"github.com/tandemlog/tandem/services/configsync/internal/pullers"
	"github.com/tandemlog/tandem/services/configsync/internal/resend"
	"github.com/tandemlog/tandem/services/configsync/internal/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/storage"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
	"github.com/tandemlog/tandem/services/internal/ctxlock"
	"github.com/tandemlog/tandem/services/internal/lineage"
	"github.com/tandemlog/tandem/services/internal/position"
)

const (
	saveInterval = time.Second
	// maxCount bounds each of groups, subscriptions, members and waiting calls.
	maxCount = 100_000
	// maxOpen bounds the unfinished messages of a group in a queue. While all together have more than half of
	// maxOpenInAll the bound is fairOpen, and beyond maxOpenInAll it is scarceOpen.
	maxOpen, maxOpenInAll, fairOpen, scarceOpen = 500_000, 2_000_000, 10_000, 64
)

// session is the state of all groups while the node leads in one epoch, or stands in for its master. It has what a
// leader and a stand-in do alike.
type session struct {
	o      *Options
	file   *snapshot.File
	events *[eventKinds]atomic.Int64
	server server // the leader or the stand-in that runs this session

	epoch    int64
	over     <-chan struct{} // closed when the node no longer leads
	done     <-chan struct{} // closed after that, and at a stop
	began    time.Time
	identity *configsyncv1.Serving
	history  position.History
	chain    position.Chain
	lineage  lineage.List
	issuers  map[int64]snapshot.Issuer // by epoch
	unlisted map[int64]snapshot.Issuer // the issuers that lineage lacks
	restored int64                     // stamp of the snapshot that it began with
	crashed  bool                      // that snapshot was not the last state of its coordinator
	replayed sync.Map                  // the callers that have repeated their reports since
	pullers  *pullers.Registry

	// lacksRemovals says that any member may have given lite topics up in a history that this session does not have.
	lacksRemovals bool

	committing ctxlock.Lock // held by a sweep, so that its floors cannot follow the removal of an expired lite topic
	committers committers
	notes      notes.All
	resent     *resend.Log
	followers  pullers.Followers
	truncated  atomic.Pointer[storage.Ends] // the queues at history.At; nil: not known yet

	hasTruncated bool         // the session has begun with a truncation; set before it serves
	peerReturned atomic.Int64 // when the last silent peer responded, in ms since 1970; 0: none has
	standbySeen  atomic.Int64 // when the other site last followed, or the last coordinator served, in ms since 1970

	saved      *snapshot.Snapshot // the session's latest one; only sweep uses it
	version    atomic.Int64       // stamp of the latest snapshot that was begun
	closed     atomic.Bool        // the last snapshot was begun, so a change may be lost
	deliveries atomic.Uint64      // the last number
	dirty      atomic.Bool        // since the last snapshot
	open       atomic.Int64       // as of the last sweep
	mixed      atomic.Pointer[[]string]
	members    quota
	subscribed quota
	waiting    quota
	// liteOpen counts the lite topics that have a subscription, and liteSubscriptions the lite topics of all members.
	liteOpen          quota
	liteSubscriptions atomic.Int64
	litePeaks         [2]int64 // of these two, see hasLiteWaveEnded

	urgent  chan struct{} // asks for a snapshot before the next tick
	ended   *signal       // the last snapshot is taken
	wanted  *signal       // a caller needs the ends of the queues
	tried   *signal       // they have come, or noEnds says why not
	noEnds  atomic.Pointer[errdefs.Error]
	mu      sync.RWMutex // guards the following
	groups  map[string]*group
	ends    storage.Ends
	readers map[string][]*subscription // by stored topic; the slices are not changed in place
	parents map[string]*liteParent     // by parent topic; lite topics are not in ends and readers
}

// signal is something that happens once.
type signal struct {
	done chan struct{}
	fire func()
}

func newSignal() *signal {
	done := make(chan struct{})
	return &signal{done, sync.OnceFunc(func() { close(done) })}
}

// quota counts up to maxCount.
type quota struct{ atomic.Int64 }

func (q *quota) take(what string) error {
	if q.Add(1) > maxCount {
		q.Add(-1)
		return api.ErrFull.With(what, maxCount)
	}
	return nil
}

func newSession(c *Coordinator, by server, epoch int64, over, done <-chan struct{}) *session {
	s := &session{
		o: &c.o, file: c.file, events: &c.events, server: by,
		epoch: epoch, over: over, done: done, began: time.Now(), issuers: map[int64]snapshot.Issuer{},
		saved: new(snapshot.Snapshot),
		ended: newSignal(), wanted: newSignal(), tried: newSignal(), urgent: make(chan struct{}, 1),
		groups: map[string]*group{}, ends: storage.Ends{}, readers: map[string][]*subscription{},
		parents: map[string]*liteParent{}, committing: ctxlock.New(), resent: resend.NewLog(c.o.Storage),
	}
	s.deliveries.Store(rand.Uint64()>>2 + 1)
	s.identity = &configsyncv1.Serving{Session: rand.Uint64() | 1, Epoch: epoch}
	s.mixed.Store(new([]string))
	s.pullers = pullers.New(s.hasMembers, c.o.Log)
	return s
}

// now is the time of package inflight, by the monotonic clock.
func (s *session) now() int64 { return time.Since(s.began).Milliseconds() + 1 }

func (s *session) openLimit() int32 {
	switch open := s.open.Load(); {
	case open > maxOpenInAll:
		return scarceOpen
	case open > maxOpenInAll/2:
		return fairOpen
	}
	return maxOpen
}

// run serves until ctx ends, and leaves a last snapshot for the next coordinator. The caller sweeps once before it shows
// the session to consumers: after a crash, the snapshot that the session began with must not pass for the last state.
func (s *session) run(ctx context.Context) error {
	tick := time.NewTicker(saveInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-s.urgent:
		case <-ctx.Done():
			return s.close(context.WithoutCancel(ctx))
		}
		if err := s.sweep(ctx); err != nil {
			return err
		}
	}
}

func (s *session) sweepSoon() {
	s.dirty.Store(true)
	select {
	case s.urgent <- struct{}{}:
	default:
	}
}

func (s *session) close(ctx context.Context) error {
	s.closed.Store(true)
	s.dirty.Store(true)
	defer s.ended.fire()
	return s.sweep(ctx)
}

// sweep forgets what has expired, saves what has changed, and commits the floors.
func (s *session) sweep(ctx context.Context) error {
	if err := s.committing.Acquire(context.WithoutCancel(ctx)); err != nil {
		return err
	}
	defer s.committing.Release()
	s.sweepReaches()
	var out swept
	next := &snapshot.Snapshot{
		Lineage: s.lineage.Tail(), Unlisted: s.unlisted, Delivery: s.deliveries.Load(), History: s.history, Chain: s.chain,
	}
	s.server.beginSnapshot(next, s.file.Latest())
	if next.Last {
		next.Locks = s.pullers.SaveLocks(s.now())
	}
	if s.dirty.Swap(false) {
		s.version.Store(next.Stamp())
		out.saving, out.isBase = true, s.hasLiteWaveEnded() || s.saved.NeedsBase()
	}
	for _, g := range s.allGroups() {
		g.mu.Lock()
		g.sweep(s.now(), &out)
		g.mu.Unlock()
	}
	mixed := slices.Sorted(slices.Values(out.mixed))
	s.mixed.Store(&mixed)
	s.open.Store(out.open)
	s.notes.Losses.Report(s.o.Log)
	s.committers.sweep(s.now())
	var err error
	if out.saving {
		err = s.save(next, &out)
	} else {
		err = s.file.Retry()
	}
	if err == nil && len(out.floors) > 0 {
		if err := s.server.commit(ctx, out.floors, false); err != nil { // the next sweep has them again
			s.o.Log.Debug("the floors of groups are not committed", slog.Any("error", err))
		}
	}
	s.pullers.Sweep(s.now()) // after the floors, at which pullers take a group over
	return err
}

// save completes a snapshot with what a sweep has collected, and keeps it.
func (s *session) save(next *snapshot.Snapshot, out *swept) error {
	next.Clock = s.now()
	next.Write(s.saved, snapshot.Record{IsBase: out.isBase, Subscriptions: out.record, Lite: out.lite, Notes: &s.notes})
	s.saved = next
	return s.file.Keep(next)
}

func (s *session) allGroups() []*group {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.AppendSeq(make([]*group, 0, len(s.groups)), maps.Values(s.groups))
}

// swept is what a sweep collects.
type swept struct {
	saving bool   // a snapshot is taken
	isBase bool   // its record is a new base
	record []byte // its subscriptions
	lite   []byte // its rows about the lite topics of members
	floors []table.Commit
	mixed  []string
	open   int64
}

// watch follows the ends of the storage's queues, from the first call that needs them.
func (s *session) watch(ctx context.Context) {
	select {
	case <-s.wanted.done:
	case <-ctx.Done():
		return
	}
	for pause := retries(); ; {
		err := s.o.Storage.Watch(ctx, s.epoch, func(ends storage.Ends, more bool) {
			s.server.holdBack(ends)
			s.arrived(ends)
			if !more {
				pause.Reset()
				s.noEnds.Store(nil)
				s.tried.fire()
			}
		})
		s.noEnds.Store(unreachable(err))
		s.tried.fire()
		if !pause.Wait(ctx) {
			return
		}
	}
}

// unreachable keeps a failure of the storage from looking like one of this node.
func unreachable(err error) *errdefs.Error {
	if errors.Is(err, storage.ErrArchiveUnavailable) { // the storage is there
		return errdefs.As(err)
	}
	e := storage.ErrUnreachable.WithMsg("%s: %v", storage.ErrUnreachable.Msg, err)
	if errdefs.ClassOf(err) == errdefs.Unimplemented {
		return e.WithRemedy("upgrade the storage")
	}
	return e
}

// awaitEnds returns nil when the ends of the queues are being followed.
func (s *session) awaitEnds(ctx context.Context) error {
	s.wanted.fire()
	select {
	case <-s.tried.done:
	case <-s.done:
		return errChanging
	case <-ctx.Done():
		return ctx.Err()
	}
	if e := s.noEnds.Load(); e != nil {
		return e
	}
	return nil
}

func (s *session) arrived(ends storage.Ends) {
	s.arrivedLite(ends)
	for topic, queues := range ends {
		s.mu.Lock()
		if s.ends[topic] == nil {
			s.ends[topic] = map[int32]storage.Bounds{}
		}
		maps.Copy(s.ends[topic], queues)
		readers := s.readers[topic]
		s.mu.Unlock()
		for _, sub := range readers {
			sub.g.mu.Lock()
			sub.setBounds(topic, queues)
			sub.serve(s.now())
			sub.g.mu.Unlock()
		}
	}
}
