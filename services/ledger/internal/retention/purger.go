package retention

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// timesFile is below the folder of a node.
const timesFile = "tandem/times"

// Errors of RaiseFloor. Nothing was changed.
var (
	// ErrNotCommitted says that the floor would remove entries that are not committed.
	ErrNotCommitted = errdefs.New(errdefs.OutOfRange, "FLOOR_NOT_COMMITTED", "only committed entries can be purged").
			WithField("before").WithRemedy("name an index of at most the commit index + 1")
	// ErrContradiction says that two members have committed different entries.
	ErrContradiction = errdefs.New(errdefs.FailedPrecondition, "COMMITTED_CONFLICT",
		"nothing is purged while the committed entries of two members contradict each other").
		WithRemedy("see `tandemctl ledger status`")
)

// Log is what is purged: see entrylog.Log.
type Log interface {
	First() raft.Index
	Synced() raft.Index
	Sync() error
	Excess(size int64) raft.Index
	Purge(last, floor raft.Index) error
	KeepReserves()
	Err() error
}

// Node says what may be purged, and takes the floor to the other members: see node.Node.
type Node interface {
	Purgeable() consensus.Purgeable
	RaiseFloor(i raft.Index)
}

// Keys must have read entries before they go: see idempotency.Appender.
type Keys interface {
	Release(ctx context.Context, last raft.Index) error
}

// Options of a Purger.
type Options struct {
	FS   vfs.FS
	Root string // folder of the node
	// MaxAge is how long entries are kept, MaxSize how many bytes of them; 0: no limit.
	MaxAge  time.Duration
	MaxSize int64
	// Interval is the time between two looks at the log.
	Interval time.Duration
	Log      *slog.Logger
}

// Purger purges one node's log. RaiseFloor may be used by anybody; Run once.
type Purger struct {
	o    Options
	log  Log
	node Node
	keys Keys

	mu      sync.Mutex // one purge at a time
	times   times
	failing bool // the last purge has failed, and that was logged
}

// Open makes the purger of a node whose log is committed up to the given index.
func Open(o Options, committed raft.Index, log Log, node Node, keys Keys) (*Purger, error) {
	o.Log = o.Log.With("component", "retention")
	p := &Purger{o: o, log: log, node: node, keys: keys}
	log.KeepReserves()
	data, _, err := durable.ReadChecked(o.FS, p.path())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return p, nil
	case err == nil:
		p.times, err = decodeTimes(data, committed)
	case !errors.Is(err, durable.ErrCorrupt):
		return nil, fmt.Errorf("read %s: %w", timesFile, err)
	}
	if err != nil {
		o.Log.Warn("the saved ages of entries cannot be used, they count from now", slog.Any("error", err))
	}
	return p, p.saveTimes() // as they were cut back
}

func (p *Purger) path() string { return filepath.Join(p.o.Root, filepath.FromSlash(timesFile)) }

// saveTimes leaves the old stamps on a full disk: they only make entries look younger.
func (p *Purger) saveTimes() error {
	data, err := json.Marshal(p.times)
	if err == nil {
		err = durable.WriteChecked(p.o.FS, p.path(), data)
	}
	if err == nil || vfs.IsScarce(err) {
		return nil
	}
	return fmt.Errorf("save %s: %w", timesFile, err)
}

// Run purges what is due until ctx ends. Its error is one of the disk.
func (p *Purger) Run(ctx context.Context) error {
	tick := time.NewTicker(p.o.Interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if err := p.look(ctx); err != nil && ctx.Err() == nil {
			return err
		}
	}
}

// look purges what is due. A purge that fails and leaves the log working is tried again at the next look.
func (p *Purger) look(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.log.KeepReserves()
	allowed := p.node.Purgeable()
	if p.o.MaxAge > 0 && p.times.note(time.Now(), p.o.MaxAge, p.log.First(), allowed.Limit) {
		if err := p.saveTimes(); err != nil {
			return err
		}
	}
	last := p.due(allowed)
	if err := p.keys.Release(ctx, last); err != nil {
		return err
	}
	err := p.purge(last, allowed.Floor)
	if err != nil && p.log.Err() != nil {
		return err
	}
	if err != nil && !p.failing {
		p.o.Log.ErrorContext(ctx, "old entries cannot be purged", slog.Any("error", err))
	}
	p.failing = err != nil
	return nil
}

// RaiseFloor orders all members to purge the entries before the given one, and purges them here. It returns the floor,
// which is saved by then.
func (p *Purger) RaiseFloor(ctx context.Context, before raft.Index) (raft.Index, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	allowed := p.node.Purgeable()
	switch {
	case allowed.Contradicted:
		return 0, ErrContradiction
	case before > allowed.Limit+1:
		return 0, ErrNotCommitted.With("before", before).With("committed", allowed.Limit)
	}
	allowed.Floor = max(allowed.Floor, before)
	last := p.due(allowed)
	err := p.keys.Release(ctx, last)
	if err == nil {
		err = p.purge(last, allowed.Floor)
	}
	if err != nil {
		return 0, err
	}
	p.node.RaiseFloor(allowed.Floor)
	return allowed.Floor, nil
}

// due returns the last entry that is to go now; NoIndex: none.
func (p *Purger) due(allowed consensus.Purgeable) raft.Index {
	last := allowed.Floor - 1
	if p.o.MaxAge > 0 {
		last = max(last, p.times.expired(time.Now(), p.o.MaxAge))
	}
	last = min(last, allowed.Copied)
	if p.o.MaxSize > 0 { // whatever followers lack: one slow member must not fill the disks of all
		last = max(last, min(p.log.Excess(p.o.MaxSize), allowed.Limit))
	}
	if last < p.log.First() {
		return raft.NoIndex
	}
	return last
}

// purge removes the entries up to last and saves the floor. With nothing new it frees files that were being read.
func (p *Purger) purge(last, floor raft.Index) error {
	if max(last, floor-1) > p.log.Synced() { // flush: async
		if err := p.log.Sync(); err != nil {
			return err
		}
	}
	if err := p.log.Purge(last, floor); err != nil {
		return fmt.Errorf("purge up to %d: %w", last, err)
	}
	if last != raft.NoIndex {
		p.o.Log.Info("old entries purged", slog.Int64("first", int64(last)+1))
	}
	return nil
}
