package replica

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/watermark"
)

// Machine is the application's state. It must be empty when it is passed to New. The replica calls one method at a
// time, and never calls Apply or Restore during a Read, so a Machine needs no lock. It must not call the Replica.
type Machine interface {
	// Apply changes the state, and returns the command's result. Its effect and its result may depend only on the state
	// and the command, and not on a clock, on random numbers or on the order of a map. A command that is malformed or
	// refused gets a result that says so. Apply may keep the command's bytes. A panic would end every replica.
	Apply(command []byte) (result []byte)
	// Snapshot writes the whole state, without changing it. The writer is a buffered local file. Commands and
	// linearizable reads wait until Snapshot returns.
	Snapshot(w io.Writer) error
	// Restore replaces the whole state by one that Snapshot has written, here or at another replica. An error ends Run.
	Restore(r io.Reader) error
}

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
)

// Replica applies the commands of a ledger to a Machine. All methods may be called concurrently.
type Replica struct {
	client                       *ledger.Client
	commands, marks, parts, ends *ledger.Appender
	options                      Options
	folder                       folder
	started                      atomic.Bool

	// next is position.Next, or -1 until readableFrom is known. Run closes it with ErrStopped.
	next         *watermark.Mark
	readableFrom atomic.Int64 // No Local Read is served before next has reached it.
	recent       recentIndex
	submissions  waiters[commandID]
	ownSnapshots waiters[token]

	// mu lets Read in while Run does not change the machine or the position.
	mu       sync.RWMutex
	machine  Machine
	position ledger.Position

	// The remaining fields belong to the goroutine of Run.
	record     *record
	schedule   schedule
	warned     bool           // A foreign entry was logged.
	syncing    sync.WaitGroup // The last snapshot's file is being made durable.
	background sync.WaitGroup // Snapshots are being appended.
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
	appender := func(channel int32) *ledger.Appender { return c.Appender(ledger.AppenderOptions{Channel: channel}) }
	return &Replica{
		client: c, machine: m, options: o, folder: folder{fs: vfs.OS(), dir: o.Dir, limit: o.MaxSnapshotSize},
		commands: appender(commandChannel), marks: appender(markChannel),
		parts: appender(partChannel), ends: appender(endChannel),
		next: watermark.New(-1), record: newRecord(formatLimits),
		schedule: schedule{least: o.SnapshotAfter, due: o.SnapshotAfter},
	}, nil
}

// Run loads the newest snapshot, and then applies commands. It goes on through every outage of the ledger. It may be
// called once, and always returns an error:
//   - The error of ctx, when ctx ends.
//   - ledger.ErrGenerationChanged, if a recovery of the ledger has lost commands that the state contains, or if Dir
//     is of another ledger. Delete Dir and start a new replica to go on with the state that the ledger has.
//   - ErrNoSnapshot, an error of Restore or of Dir, or a refusal by the ledger, such as a missing permission.
func (r *Replica) Run(ctx context.Context) error {
	if r.started.Swap(true) {
		return errdefs.New(errdefs.FailedPrecondition, "ALREADY_RUN", "Run was called before").
			WithRemedy("make a new replica with an empty Machine")
	}
	defer r.next.Close(ErrStopped) // This matters only if the Machine panics.
	lock, err := r.folder.lock()
	if err == nil {
		defer lock.Close() //nolint:errcheck // Nothing was written that could be lost.
		err = r.loadLocal()
	}
	defer r.syncing.Wait()
	defer r.background.Wait()
	// A deadline of ctx is hidden from the client, which would otherwise spend all of it on one call.
	inner, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	if err == nil {
		err = r.follow(inner)
		err = cmp.Or(ctx.Err(), err)
	}
	if e := errdefs.As(err); e != nil && errors.Is(e, ledger.ErrGenerationChanged) {
		err = e.WithRemedy("to go on with the state that the ledger has now, delete %s and start this replica again",
			r.folder.dir)
	}
	r.next.Close(ErrStopped.Wrap(err))
	return err
}

// stopped returns ErrStopped once the replica no longer follows the log.
func (r *Replica) stopped() error { return r.next.Err() }

// follow applies the log until an error that no retry can mend.
func (r *Replica) follow(ctx context.Context) error {
	pauses, needsSnapshot := newPauses(), r.position.Next == 0
	var warnedAt time.Time
	warn := func(err error, _ time.Duration) {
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
			err = r.client.Tail(ctx, ledger.TailOptions{Position: &position, OnRetry: warn}, func(e *ledger.Entry) error {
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

// apply carries out one entry. The position lies behind it.
func (r *Replica) apply(ctx context.Context, e *ledger.Entry, position ledger.Position) error {
	channel, body := e.GetChannel(), e.GetBody()
	if id, command, ok := decodeCommand(body); ok && channel == commandChannel {
		var done outcome
		r.moveTo(position, func() { done = r.applyCommand(id, command, e.GetIndex()) })
		r.submissions.settle(id, done)
		if r.schedule.add(int64(len(body)) + entryOverhead) {
			r.askForSnapshot(ctx)
		}
		return nil
	}
	if channel > endChannel && channel <= lastChannel {
		return errNewer.With("index", e.GetIndex())
	}
	r.moveTo(position, func() {})
	m, isMark := decodeMark(body)
	complete, isEnd := decodeEnd(body)
	switch {
	case isMark && channel == markChannel:
		r.applyMark(m)
	case isEnd && channel == endChannel:
		r.schedule.published(complete.size)
	case !e.GetNoOp() && channel != partChannel && !r.warned:
		r.warned = true
		r.options.Logger.Warn("the replica skips entries of another program; give the state machine a ledger of its own",
			slog.Int64("index", e.GetIndex()))
	}
	return nil
}

// moveTo changes the state and its position in one step.
func (r *Replica) moveTo(position ledger.Position, change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
	r.position = position
	r.next.Advance(position.Next)
}

func (r *Replica) applyCommand(id commandID, command []byte, index int64) outcome {
	if earlier, settled := r.record.lookUp(id); settled {
		return earlier
	}
	// The record could forget such an id, and still accept it.
	if id.earliest() > index {
		return outcome{err: errForeignID}
	}
	result := bytes.Clone(r.machine.Apply(command))
	r.record.add(appliedCommand{id: id, index: index, result: result})
	return outcome{result: result}
}
