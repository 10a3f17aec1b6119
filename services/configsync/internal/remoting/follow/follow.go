package follow

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/syncer"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/jsonfile"
)

// Tables are the local tables.
type Tables interface {
	// FollowJava merges, saves and publishes; an error has changed nothing.
	FollowJava(ctx context.Context, java *table.Table, o table.FollowJavaOptions) (table.MergeReport, error)
}

// Options of a Follower. Zero times get the defaults that are named.
type Options struct {
	Address   string        // remoting port of the Java master, host:port
	Interval  time.Duration // the pause between two rounds (60 s)
	Timeout   time.Duration // the longest wait for one answer (10 s)
	MaxFrame  int           // largest answer, bytes
	TakeLower bool          // Lower offsets of the master are applied as resets.
	// MinBackoff is the first pause after a failure (1 s); it grows up to Interval.
	MinBackoff time.Duration
	// Permit returns nil when the master may be followed now, ErrHasEpochs when never again.
	Permit func() error
	Dial   remoting.Dial
	// Credentials name a user of the RocketMQ master.
	Credentials remoting.Credentials

	Log    *slog.Logger
	Meter  metric.Meter
	Tracer tabletrace.Tracer
}

// Errors.
var (
	// ErrHasEpochs: the tables belong to an epoch of a Tandem master.
	ErrHasEpochs = errdefs.New(errdefs.FailedPrecondition, "LEGACY_WITH_EPOCHS", "this log has had Tandem masters, so it no longer follows a RocketMQ broker").
			WithRemedy("unset master.legacy, or start with empty folders")
	// ErrLower counts rounds with offsets of the master that are lower and were not taken.
	ErrLower = errdefs.New(errdefs.FailedPrecondition, "LOWER_OFFSET", "offsets of the master are lower than the local ones and were not taken").
			WithRemedy("see them with `tandemctl config diff`; master.takeLowerOffsets takes them")
	errNotFollowing = errdefs.New(errdefs.FailedPrecondition, "NO_MASTER", "this node follows no master now")
)

// Follower keeps the tables of a slave. Follow is for one goroutine at a time; the rest may be called concurrently.
type Follower struct {
	o      Options
	tables Tables
	kinds  map[entry.Kind]*tableState

	mu        sync.Mutex // guards the following
	following chan struct{}
	answered  bool // The master has answered in the last round.

	roundRequests chan chan error
}

// New makes a follower.
func New(o Options, t Tables) *Follower {
	o.Interval = cmp.Or(o.Interval, time.Minute)
	o.Timeout = cmp.Or(o.Timeout, 10*time.Second)
	o.MinBackoff = cmp.Or(o.MinBackoff, time.Second)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	f := &Follower{o: o, tables: t, kinds: map[entry.Kind]*tableState{}, roundRequests: make(chan chan error)}
	for _, k := range entry.Kinds() {
		f.kinds[k] = &tableState{}
	}
	f.registerMetrics(o.Meter)
	return f
}

// Follow keeps the tables until ctx ends. An error is ErrHasEpochs, or that the registry failed for good.
func (f *Follower) Follow(ctx context.Context) error {
	f.mu.Lock()
	f.following = make(chan struct{})
	f.mu.Unlock()
	defer f.stopFollowing()
	pause := backoff.Backoff{Min: f.o.MinBackoff, Max: f.o.Interval}
	for {
		err, next := f.round(ctx), f.o.Interval
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, ErrHasEpochs) || isFatal(err):
			return err
		case err != nil:
			next = pause.Next()
		default:
			pause.Reset()
		}
		if !f.awaitNextRound(ctx, next) {
			return nil
		}
	}
}

// isFatal reports whether the registry can save nothing any more.
func isFatal(err error) bool { return errdefs.ReasonOf(err) == "REGISTRY_FAULTED" }

func (f *Follower) stopFollowing() {
	f.mu.Lock()
	defer f.mu.Unlock()
	close(f.following)
	f.following, f.answered = nil, false
}

// awaitNextRound waits for d, and runs the rounds that callers request meanwhile. It returns false when ctx has ended.
func (f *Follower) awaitNextRound(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			return true
		case reply := <-f.roundRequests:
			reply <- f.round(ctx)
		case <-ctx.Done():
			return false
		}
	}
}

// SyncNow runs a round now and returns when it is over.
func (f *Follower) SyncNow(ctx context.Context) error {
	f.mu.Lock()
	over := f.following
	f.mu.Unlock()
	if over == nil {
		return errNotFollowing
	}
	reply := make(chan error, 1)
	select {
	case f.roundRequests <- reply:
		return <-reply
	case <-over:
		return errNotFollowing
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Master returns the address of the master if it answered in the last round, or "".
func (f *Follower) Master() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.answered {
		return ""
	}
	return f.o.Address
}

// Address returns the master's address, whether the master answers or not.
func (f *Follower) Address() string { return f.o.Address }

// round asks for each table by itself and returns what failed.
func (f *Follower) round(ctx context.Context) error {
	if f.o.Permit != nil {
		if err := f.o.Permit(); err != nil {
			f.recordRound(ctx, false, map[entry.Kind]error{}, err)
			return err
		}
	}
	var conn *remoting.Conn
	defer func() { hangUp(conn) }()
	answered := false
	failed := map[entry.Kind]error{}
	var errs []error
	var events []tabletrace.Transfer
	for _, k := range entry.Kinds() {
		c := tabletrace.Transfer{
			Kind: k, MasterAddr: f.o.Address, FullCopyReason: tabletrace.RocketMQMaster, Began: time.Now(),
		}
		before, changed := f.State(k), false
		t, size, err := f.fetchTable(ctx, &conn, k)
		answered = answered || err == nil
		if err == nil {
			c.FetchedAt, c.ToVersion = time.Now(), t.Version()
			changed, err = f.mergeTable(ctx, k, t)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		c.Ended, c.Bytes, c.Err = time.Now(), size, err
		if isWorthTracing(c, before, changed) {
			events = append(events, c)
		}
		if err != nil {
			failed[k] = err
			errs = append(errs, err)
		}
	}
	f.o.Tracer.RecordFullSync(ctx, events)
	f.recordRound(ctx, answered, failed, nil)
	return errors.Join(errs...)
}

// recordRound records how a round went. all is an error that applies to all tables.
func (f *Follower) recordRound(ctx context.Context, answered bool, failed map[entry.Kind]error, all error) {
	f.mu.Lock()
	f.answered = answered
	f.mu.Unlock()
	for k, state := range f.kinds {
		err := cmp.Or(all, failed[k])
		if err != nil && state.RecordFailure(err) {
			f.o.Log.WarnContext(ctx, "the RocketMQ master's table was not taken", slog.String("kind", k.String()), slog.Any("error", err))
		}
	}
}

func hangUp(conn *remoting.Conn) {
	if conn != nil {
		_ = conn.Close() // No request is under way.
	}
}

// requestCodes are the requests for the tables.
var requestCodes = map[entry.Kind]int32{
	entry.Topics: remoting.GetAllTopicConfig, entry.ConsumerOffsets: remoting.GetAllConsumerOffset,
	entry.DelayOffsets: remoting.GetAllDelayOffset, entry.Groups: remoting.GetAllSubscriptionGroupConfig,
}

// fetchTable asks for one table over *conn, which it opens if that is nil, and sets to nil if it breaks. It also
// returns the size of the answer.
func (f *Follower) fetchTable(ctx context.Context, conn **remoting.Conn, k entry.Kind) (*table.Table, int, error) {
	ctx, cancel := context.WithTimeout(ctx, f.o.Timeout)
	defer cancel()
	if *conn == nil {
		c, err := remoting.Connect(ctx, f.o.Dial, f.o.Address, f.o.MaxFrame)
		if err != nil {
			return nil, 0, err
		}
		c.Credentials = f.o.Credentials
		*conn = c
	}
	_, body, err := (*conn).Call(ctx, requestCodes[k], nil, nil)
	if err != nil {
		if !errors.Is(err, remoting.ErrRefused) {
			hangUp(*conn)
			*conn = nil
		}
		return nil, 0, err
	}
	t, err := jsonfile.DecodeWithLMQOffsets(k, body)
	return t, len(body), err
}

// mergeTable takes the master's table by the rules of its kind.
func (f *Follower) mergeTable(ctx context.Context, k entry.Kind, t *table.Table) (changed bool, _ error) {
	report, err := f.tables.FollowJava(ctx, t, table.FollowJavaOptions{TakeLowerOffsets: f.o.TakeLower})
	if err != nil {
		return false, err
	}
	lower := report.LowerJavaOffsetCount
	if f.o.TakeLower {
		lower = 0
	}
	result := syncer.ResultUnchanged
	if report.Changed {
		result = syncer.ResultFull
	}
	state := f.kinds[k]
	if state.RecordSuccess(result) {
		f.o.Log.InfoContext(ctx, "the table is the RocketMQ master's again", slog.String("kind", k.String()))
	}
	if lower > 0 {
		state.RecordRefusal(ErrLower.Reason)
	}
	if int(state.lowerOffsets.Swap(int64(lower))) < lower {
		f.o.Log.WarnContext(ctx, "offsets of the RocketMQ master are lower and were not taken", slog.String("kind", k.String()),
			slog.Int("offsets", lower), slog.String("remedy", ErrLower.Remedy))
	}
	return report.Changed, nil
}

// Pull returns the master's table and changes nothing.
func (f *Follower) Pull(ctx context.Context, k entry.Kind) (*table.Table, error) {
	var conn *remoting.Conn
	defer func() { hangUp(conn) }()
	t, _, err := f.fetchTable(ctx, &conn, k)
	return t, err
}
