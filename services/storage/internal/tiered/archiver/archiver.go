package archiver

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
)

// rolePolls is how many times in an interval the node's role is looked at.
const rolePolls = 5

// State is a node at one moment.
type State struct {
	// Log has a Readable that is the end of a record, and was read before the history.
	Log archive.Log
	// Written is closed by a truncation.
	Written *watermark.Mark
	// Master is the node's role, and Writable says that it takes sends.
	Master, Writable bool
}

// Node is the storage.
type Node interface {
	State() State
	// ReadAt fills b with bytes of one file of the log.
	ReadAt(ctx context.Context, b []byte, offset int64) error
	// Starts returns where the queues would start if the log began at first. It fails if the log begins later.
	Starts(first int64) ([]object.Start, error)
}

// Options of an Archiver.
type Options struct {
	Cluster, Broker string
	// URL is the bucket's address, which is only shown.
	URL    string
	Bucket bucket.Bucket
	Node   Node
	Tables Tables
	// Parents may be nil if the log cannot be a restored one.
	Parents *parents.Finder
	// Past may be nil if the node remembers nothing of its archive.
	Past Past
	// Interval is the time between tails. Keep is the default retention of topics, and 0 keeps them for ever.
	Interval, Keep, Window time.Duration
	// Hour is how long an hour of expiry lasts: of each retention, of the window, and of the ages of marks and
	// listings. It divides an hour, and 0 is a real one.
	Hour time.Duration
	// BacklogRate is in bytes a second, and 0 is no limit.
	BacklogRate int64
	// Found is called whenever the bucket has shown that it has this log's archive.
	Found func()
	// Suspect, which may be nil, is called where the local log is damaged. It must not block.
	Suspect func(offset int64)
	// Copies, which may be nil, returns the bytes that other nodes have in a range of this node's log.
	Copies func(ctx context.Context, from, to int64) [][]byte
	// PeerTime, which may be nil, returns the latest clock of the other nodes, or the zero time.
	PeerTime func() time.Time
	// ReadFailure, which may be nil, says why old messages cannot be read.
	ReadFailure func() *storagev1.ArchiveFailure
	Log         *slog.Logger
	Meter       metric.Meter
}

// scaled returns how long a period of expiry lasts.
func (o *Options) scaled(d time.Duration) time.Duration {
	return d / (time.Hour / cmp.Or(o.Hour, time.Hour))
}

// Archiver is a node's side of the archive. Archived and Status may be called at any time.
type Archiver struct {
	o       Options
	session atomic.Pointer[session] // nil while the log has no epoch
	// untouched is the log's first offset before retention could have removed a file, or -1 before it has asked.
	untouched  atomic.Int64
	logged     sync.Map                   // by reason, the time when a failure was last logged
	retentions atomic.Pointer[retentions] // the last ones that were read
	doubts     doubts
	last       *session // the newest one, also after its end; only Run and Finish use it
}

// New makes an Archiver. It makes no request.
func New(o Options) (*Archiver, error) {
	o.Log = o.Log.With("component", "archive")
	o.Keep, o.Window = o.scaled(o.Keep), o.scaled(o.Window)
	a := &Archiver{o: o}
	a.untouched.Store(-1)
	a.retentions.Store(a.retentionsOf(nil))
	return a, a.instrument()
}

// Run has a session for each role of the node until ctx ends. It returns nil.
func (a *Archiver) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		st := a.o.Node.State()
		if len(st.Log.History) == 0 {
			backoff.Sleep(ctx, a.o.Interval/rolePolls)
			continue
		}
		s := a.next(st)
		a.session.Store(s)
		s.run(ctx)
		a.session.Store(nil)
	}
	return nil
}

// next makes the session for a state that has an epoch. It takes over the indexes that the last one has read.
func (a *Archiver) next(st State) *session {
	log := remote.Log{Cluster: a.o.Cluster, Broker: a.o.Broker, ID: st.Log.History[0].ID}
	objects := remote.New(a.o.Bucket, log)
	if a.last != nil && a.last.logID == log.ID {
		objects = a.last.objects
	}
	a.last = newSession(a, objects, st)
	return a.last
}

// Finish has a master upload the end of its log, as it may be the last one. It is called after Run has returned, and
// gives up when ctx ends, or at once if uploads have been failing.
func (a *Archiver) Finish(ctx context.Context) {
	st, s := a.o.Node.State(), a.last
	if !st.Writable || len(st.Log.History) == 0 {
		return
	}
	if s == nil || !s.master() || !s.lasts(st) {
		s = a.next(st)
	}
	if err := s.finish(ctx); err != nil && !errors.Is(err, errChanged) && s.progress.complete < st.Log.Readable {
		a.o.Log.WarnContext(ctx, "the node stops, and the archive may lack the end of its log", "error", err,
			"remedy", "keep the nodes' folders until a master has started again and has uploaded it")
	}
}

// Archived returns the offset, at most due, below which the node may remove its files. It does not wait: what the
// node has yet to see in the archive, it looks for in the background.
func (a *Archiver) Archived(due int64) int64 {
	first := a.o.Node.State().Log.First
	a.untouched.CompareAndSwap(-1, first)
	if s := a.session.Load(); s != nil {
		return s.archived(first, due)
	}
	return first
}

func now() int64 { return time.Now().UnixMilli() }
