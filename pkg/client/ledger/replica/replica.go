package replica

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/watermark"
)

// Options are the settings of a replica. Only Dir is required.
type Options struct {
	// Dir is a directory for this replica's snapshots. It needs room for three of them. It is created if it is missing,
	// and a replica that has lost it restores itself from the ledger.
	Dir string
	// SnapshotAfter is the growth of the log, in bytes, after which a snapshot is taken. If the last snapshot was
	// larger, its size is used. 0 stands for 32 MiB.
	SnapshotAfter int64
	// MaxSnapshotSize limits a snapshot, in bytes, including the record of applied commands. 0 stands for 1 GiB.
	MaxSnapshotSize int64
	// Purge lets this replica delete the entries that its complete snapshots cover. Without it, the log grows for ever.
	// The client needs the ledger's cluster key, or an account with Delete. A refused purge is logged as an error.
	Purge bool
	// Logger gets the progress of snapshots, and the failures that the replica survives. nil stands for slog.Default().
	Logger *slog.Logger
}

const (
	// entryOverhead is about what an entry takes on a member's disk besides its body, in bytes.
	entryOverhead = 112
	// warningInterval is the least time between two warnings of an outage.
	warningInterval = 10 * time.Second
	// exclusive is all of Replica.access.
	exclusive = math.MaxInt32
)

// Replica applies the commands of a ledger to a Machine. All methods may be called concurrently.
type Replica struct {
	client    *ledger.Client
	appenders map[int32]*ledger.Appender // There is one for each channel.
	tracer    trace.Tracer
	options   Options
	folder    folder
	started   atomic.Bool

	// next is position.Next, or -1 until readableFrom is known. Run closes it with ErrStopped.
	next         *watermark.Mark
	readableFrom atomic.Int64 // No Local Read is served before next has reached it.
	format       atomic.Int32 // It is the record's logFormat.
	restoring    atomic.Bool  // Run holds access, because the machine has no complete state.

	queue         *queue
	questions     questions
	ownSnapshots  markWaiters
	schedule      schedule
	agreement     agreement
	shortage      shortage
	progress      progress
	needsRoom     bell                // It rings when the ledger's disks may be full.
	refusedAsFull atomic.Bool         // The ledger has said that they are.
	saving        *semaphore.Weighted // It is held while a snapshot's file is written and made durable.
	background    sync.WaitGroup

	// access lets Read in while Run does not change the machine or the position. Unlike a mutex, it obeys a deadline.
	access   *semaphore.Weighted
	machine  Machine
	position ledger.Position

	// The remaining fields belong to the goroutine of Run.
	record  *record
	empty   *bytes.Buffer // It is a snapshot of the machine before its first Restore, or nil.
	refusal error         // It is the error of the last Restore.
	warned  bool          // A foreign entry was logged.
}

// New returns a replica that follows the client's ledger once Run is called. The caller closes the client after Run.
func New(c *ledger.Client, m Machine, o Options) (*Replica, error) {
	switch {
	case c == nil || m == nil:
		return nil, errdefs.Invalid("arguments", "must include a client and a Machine")
	case o.Dir == "":
		return nil, errdefs.Invalid("Options.Dir", "is empty").WithRemedy("name a directory for this replica's snapshots")
	case o.SnapshotAfter < 0:
		return nil, errdefs.Invalid("Options.SnapshotAfter", "is negative")
	case o.MaxSnapshotSize < 0:
		return nil, errdefs.Invalid("Options.MaxSnapshotSize", "is negative")
	}
	o.SnapshotAfter = cmp.Or(o.SnapshotAfter, 32<<20)
	o.MaxSnapshotSize = cmp.Or(o.MaxSnapshotSize, 1<<30)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	appenders := map[int32]*ledger.Appender{}
	for channel := int32(commandChannel); channel <= checksumChannel; channel++ {
		// The replica repeats its appends by itself, as it must leave out the commands whose callers have given up.
		appenders[channel] = c.Appender(ledger.AppenderOptions{Channel: channel, RetryFor: -1})
	}
	return &Replica{
		client: c, appenders: appenders, tracer: c.Providers().TracerProvider.Tracer(scope), options: o,
		folder: folder{fs: vfs.OS(), dir: o.Dir, limit: o.MaxSnapshotSize}, next: watermark.New(-1),
		queue: newQueue(), questions: questions{bell: newBell(), committed: -1},
		schedule: schedule{least: o.SnapshotAfter, due: o.SnapshotAfter}, agreement: agreement{patience: objectionTime},
		progress: progress{currentAt: time.Now()}, needsRoom: newBell(), saving: semaphore.NewWeighted(1),
		access: semaphore.NewWeighted(exclusive), machine: m, record: newRecord(formatLimits),
		shortage: shortage{patience: longestSnapshotGap},
	}, nil
}

// Run loads the newest snapshot, and then applies commands. It goes on through every outage of the ledger. It may be
// called once, and always returns an error:
//   - The error of ctx, when ctx ends.
//   - ledger.ErrGenerationChanged, if a recovery of the ledger has lost commands that the state contains, or if Dir
//     is of another ledger. Dir may then have the only copy of that state, so keep it.
//   - ErrTooOld, ErrNoSnapshot, an error of Restore or of Dir, or a refusal by the ledger, such as a missing permission.
func (r *Replica) Run(ctx context.Context) error {
	if r.started.Swap(true) {
		return errdefs.New(errdefs.FailedPrecondition, "ALREADY_RUN", "Run was called before").
			WithRemedy("make a new replica with an empty Machine")
	}
	defer r.endRestoring()
	defer r.next.Close(ErrStopped) // This matters only if the Machine panics.
	lock, err := r.folder.lock()
	if err != nil {
		return r.stop(err)
	}
	defer lock.Close() //nolint:errcheck // Nothing was written that could be lost.
	defer r.registerMetrics()()
	defer r.background.Wait()
	// A deadline of ctx is hidden from the client, which would otherwise spend all of it on one call.
	inner, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	for _, work := range []func(context.Context){r.ask, r.send, r.probe, r.makeRoom} {
		r.background.Go(func() { work(inner) })
	}
	if err = r.loadLocal(inner); err == nil {
		err = r.follow(inner)
	}
	err = cmp.Or(ctx.Err(), err)
	if e := errdefs.As(err); e != nil && errors.Is(e, ledger.ErrGenerationChanged) {
		err = e.WithRemedy("check the ledger's addresses, and keep %s, which may have the only copy of the state; to go on "+
			"with the state that the ledger has now, start this replica with an empty directory", r.folder.dir)
	}
	return r.stop(err)
}

// stop makes all calls fail, and returns the cause.
func (r *Replica) stop(cause error) error {
	r.next.Close(ErrStopped.Wrap(cause))
	return cause
}

// stopped returns ErrStopped once the replica no longer follows the log.
func (r *Replica) stopped() error { return r.next.Err() }

// follow applies the log until an error that no retry can mend.
func (r *Replica) follow(ctx context.Context) error {
	pauses, needsSnapshot := newPauses(), r.position.Next == 0
	var warnedAt time.Time
	warn := func(err error, _ time.Duration) {
		r.questions.noteAnswer(nil, err)
		if time.Since(warnedAt) > warningInterval {
			warnedAt = time.Now()
			r.options.Logger.Warn("the replica cannot follow the ledger, and tries again", slog.Any("error", err))
		}
	}
	for {
		var err error
		if needsSnapshot {
			err = r.loadFromLog(ctx)
			needsSnapshot = err != nil
		}
		if err == nil {
			position := r.position
			options := ledger.TailOptions{Position: &position, OmittedChannels: []int32{partChannel}, OnRetry: warn}
			err = r.client.Tail(ctx, options, func(e *ledger.Entry) error {
				pauses.Reset()
				return r.apply(ctx, e, position)
			})
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, ledger.ErrOutOfRange):
			needsSnapshot = true
		case !passing(err):
			return err
		default:
			warn(err, 0)
		}
		pauses.Wait(ctx)
	}
}
