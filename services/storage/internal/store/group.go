package store

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/store/dedup"
)

// ErrNotNext says that a put was not stored, because the put that it must follow was not stored.
var ErrNotNext = errors.New("the put before this one is not in the log")

// ErrWouldWait refuses a put with Wait.NonBlocking. Nothing of it is stored.
var ErrWouldWait = errors.New("the put would have to wait for its topic, or for the search for its first copy")

const (
	// maxGroupBytes bounds the records that are encoded before they are appended, unless one put is larger.
	maxGroupBytes = 1 << 20
	// recordOverhead is the usual most that a record has beside its message's topic, body and properties, bytes.
	recordOverhead = 192
)

// Put is one send of a group: a message, or a batch.
type Put struct {
	Context  context.Context //nolint:containedctx // Each put of a group has its own trace.
	Messages []Message
	// IsBatch says that the messages are a batch, even if there is only one.
	IsBatch bool
	Wait    Wait
	// After is an earlier put of the same group that must be in the log before this one, or nil.
	After *Put
	// PassesRefused says that an After that is refused for good does not block this put, which then follows the put
	// before After.
	PassesRefused bool

	// Pending and Err are what Begin or BeginBatch would return.
	Pending Pending
	Err     error

	inProgress bool // it is encoded, and has no outcome yet
}

// InLog reports whether BeginGroup has appended the put, or has found it in the log.
func (p *Put) InLog() bool { return p.Err == nil && p.Pending.Status == PutOK }

// RefusedForGood reports whether the put was refused for what its messages are, or because its time has run out in the
// wait for room. No proxy repeats such a put, so the puts behind it cannot overtake it.
func (p *Put) RefusedForGood() bool {
	if p.Err == nil {
		return p.Pending.Status == MessageIllegal
	}
	class := errdefs.ClassOf(p.Err)
	return class == errdefs.InvalidArgument || class == errdefs.Unimplemented ||
		errors.Is(p.Err, ErrTooManyLiteTopics) || errors.Is(p.Err, ErrNoRoom)
}

// mayFollow reports whether the put that p must follow is in the log, or may still get there.
func (p *Put) mayFollow() bool {
	for p.PassesRefused && p.After != nil && p.After.RefusedForGood() {
		p.After = p.After.After
	}
	return p.After == nil || p.After.inProgress || p.After.InLog()
}

// BeginGroup appends puts in their order, and gives each its own outcome. It keeps none of their bytes.
func (s *Store) BeginGroup(puts []*Put) {
	g := s.newGroup()
	for _, p := range puts {
		g.add(p)
	}
	g.append()
	g.release()
}

// putGroup is the memory of one BeginGroup. Puts are added without a lock (encode.go), and then appended (append.go).
type putGroup struct {
	s             *Store
	requiredEpoch *epoch // the epoch that may take the puts; nil: any
	// one and message spare a group of one its allocations.
	one     Put
	message [1]Message

	// These belong to the message that is being encoded.
	draft         record.Draft
	props, sentOn []byte

	// These belong to the puts that were added since the last append.
	entries []entry
	now     time.Time // zero: the clock has not been read
	topic   knownTopic
	bytes   int    // about the size of all records
	buffer  []byte // holds the last records
	records [][]byte
	ids     []byte // the message ids, which become one string
	idEnds  []int  // where the id of each record ends

	// These are valid while the locks are held. An admitted put only lacks its write.
	epoch         *epoch
	held          dedup.PutGroup
	admitted      []*entry
	batches       []*commitlog.Batch // the records of the admitted puts
	lightEnds     map[string]int64   // the next offsets of light queues after the admitted puts
	newLiteTopics int                // how many lite topics the admitted puts create
}

// entry is an encoded put.
type entry struct {
	*Put
	topic       string // the records' topic, which is a system topic if the message waits
	queueID     int32  // the records' queue in that topic
	waits       bool
	first       int // the index of its first record in the group
	size        int // the bytes of its records
	batch       commitlog.Batch
	check       dedup.PutCheck
	needsSearch bool
	light       []lightDraft
	lightEnds   []lightEnd
}

var groups = sync.Pool{New: func() any { return &putGroup{lightEnds: map[string]int64{}} }}

func (s *Store) newGroup() *putGroup {
	g := groups.Get().(*putGroup) //nolint:errcheck // the pool holds nothing else
	g.s = s
	return g
}

// release gives the group back to the pool, unless it has grown large. It is not deferred, as a panic leaves the group
// in any state.
func (g *putGroup) release() {
	if cap(g.buffer) <= maxGroupBytes && cap(g.records) <= 2*maxGroupBytes/recordOverhead {
		g.reset()
		g.s, g.requiredEpoch, g.epoch, g.one, g.message[0], g.draft = nil, nil, nil, Put{}, Message{}, record.Draft{}
		groups.Put(g)
	}
}

// reset forgets the puts that were added.
func (g *putGroup) reset() {
	for i := range g.entries {
		e := &g.entries[i]
		e.check.Reset()
		*e = entry{check: e.check}
	}
	clear(g.records)
	g.entries, g.records, g.buffer = g.entries[:0], g.records[:0], g.buffer[:0]
	g.ids, g.idEnds, g.bytes, g.now, g.topic = g.ids[:0], g.idEnds[:0], 0, time.Time{}, knownTopic{}
}

// beginOne appends a group of one put, and releases the group.
func (g *putGroup) beginOne(p Put) (Pending, error) {
	g.one = p
	g.add(&g.one)
	g.append()
	pending, err := g.one.Pending, g.one.Err
	g.release()
	return pending, err
}

// MayWait reports whether Finish may have to wait for a flush or for slaves.
func (p *Pending) MayWait() bool {
	return p.Offset >= 0 && (p.flushed != nil && p.flushed.Load() < p.next || p.acked != nil && p.acked.Load() < p.next)
}

// deadlineOf returns when the caller of a put stops waiting, if it ever does.
func deadlineOf(ctx context.Context, w Wait) (time.Time, bool) {
	if !w.Deadline.IsZero() {
		return w.Deadline, true
	}
	return ctx.Deadline()
}
