package idempotency

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/node"
	"github.com/tandemlog/tandem/services/ledger/internal/spans"
)

// Group is what an Appender needs of node.Node.
type Group interface {
	Propose(ctx context.Context, term raft.Term, entries []raft.Entry, callers ...*spans.Caller) (node.Proposal, error)
	Read(ctx context.Context) (raft.Index, error)
	Soft() consensus.SoftState
	Committed() *watermark.Mark
}

// Log is where committed entries are read: see entrylog.Log.
type Log interface {
	First() raft.Index
	View(first raft.Index, count int, limit int64) (b []byte, n int, release func(), err error)
}

// Options of an Appender; zero values get the defaults that are named.
type Options struct {
	FS   vfs.FS
	Root string // folder of the node; tandem/keys is below it
	// Window is how many last entries' keys are remembered at least (256 Ki).
	Window int
	// MaxUncommitted is how many entries the node takes that are not committed yet (128 Ki).
	MaxUncommitted int
	Log            *slog.Logger
}

const (
	// What one proposal takes at most; a single request may be larger.
	batchEntries = 8192
	batchBytes   = 8 << 20
	// The bytes and the requests of single calls that may wait.
	maxQueue, maxWaiting = 32 << 20, 16 << 10
	// saveInterval is how often the window is saved.
	saveInterval = time.Minute
)

func (o Options) withDefaults() Options {
	o.Window = cmp.Or(o.Window, 256<<10)
	o.MaxUncommitted = cmp.Or(o.MaxUncommitted, 128<<10)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	o.Log = o.Log.With("component", "once")
	return o
}

// Appender takes appends. Append may be used by anybody; Run once.
type Appender struct {
	o     Options
	group Group
	log   Log

	queue   queue
	applied *watermark.Mark // the window knows the entries up to here

	saveMu sync.Mutex // one save at a time; before mu

	mu       sync.Mutex
	window   *window
	broken   error         // why the window cannot follow the log any more
	inflight runs          // appends of this term that are not in the window yet
	epoch    node.Proposal // one of them: a wait for any of the term
	term     raft.Term     // the leadership of which the window and inflight know all keys
	saved    raft.Index    // as in tandem/keys

	proposed raft.Mark // the last entry that the node took; the loop's own
}

// Open makes the appender of a node whose log has what start says, with the window as it was saved last.
func Open(o Options, start consensus.Start, group Group, log Log) (*Appender, error) {
	o = o.withDefaults()
	a := &Appender{
		o: o, group: group, log: log, window: newWindow(o.Window), inflight: newRuns(), term: raft.NoTerm,
		queue: queue{wake: syncx.NewWakeup(), maxBytes: maxQueue, maxRequests: maxWaiting},
	}
	if err := a.load(start); err != nil {
		return nil, err
	}
	a.applied = watermark.New(int64(a.window.applied.Index))
	return a, nil
}

// WindowStart is the index after which all keys are known.
func (a *Appender) WindowStart() raft.Index {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.window.start
}

// Window is how many last entries' keys are remembered.
func (a *Appender) Window() int { return a.o.Window }

// Stream returns the place of a client's stream.
func (a *Appender) Stream() *Stream { return &Stream{a: a, room: syncx.NewWakeup()} }

// Append queues a single call.
func (a *Appender) Append(r Request) (*Pending, error) {
	p := newPending(&r)
	return p, a.queue.put(p)
}

// Run serves appends and follows the log until ctx ends, then ends all waits. Its error is one of the disk.
func (a *Appender) Run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	failed := make(chan error, 1)
	var children sync.WaitGroup
	children.Go(func() { a.follow(ctx) })
	children.Go(func() { failed <- a.keep(ctx) })
	err := a.loop(ctx, failed)
	stop()
	for _, p := range a.queue.close() {
		p.refuse(ErrStopped)
	}
	children.Wait()
	return errors.Join(err, a.save())
}

func (a *Appender) loop(ctx context.Context, failed <-chan error) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-failed:
			return err
		case <-a.queue.wake:
		}
		for {
			a.settle(ctx)
			batch := a.queue.take()
			if len(batch) == 0 {
				break
			}
			a.serve(ctx, batch)
		}
	}
}

// refuse answers a request that was not served yet.
func (p *Pending) refuse(err error) {
	if p.state.CompareAndSwap(queued, taken) {
		p.finish(err)
	}
}

// serve proposes what is new of a batch and answers each request with the indexes of its entries.
func (a *Appender) serve(ctx context.Context, batch []*Pending) {
	term, keysErr := raft.NoTerm, error(nil)
	for _, p := range batch {
		if p.keyed {
			term, keysErr = a.ready(ctx)
			break
		}
	}
	b := proposal{keys: newRuns()}
	for _, p := range batch {
		switch {
		case !p.state.CompareAndSwap(queued, taken): // its caller has gone
		case p.keyed && keysErr != nil:
			p.finish(keysErr)
		case !p.keyed:
			b.add(p)
		default:
			if err := a.lookup(p, &b); err != nil {
				p.finish(err)
			}
		}
	}
	if len(b.parts) == 0 {
		return
	}
	got, err := node.Proposal{First: raft.Mark{Term: term}}, error(nil)
	if len(b.entries) > 0 {
		got, err = a.propose(ctx, term, &b)
	}
	switch {
	case err != nil && ctx.Err() != nil && errors.Is(err, ctx.Err()):
		err = ErrUnknown.Wrap(err)
	case err == nil && len(b.entries) > 0:
		a.note(got, &b)
	}
	for i := range b.parts {
		b.parts[i].finish(got, err)
	}
}

const (
	// mostUncommitted bounds what is proposed before it is committed, in full proposals: what waits longer waits in the queue, where
	// all have their turn and callers can leave.
	mostUncommitted = 4
	// pendingWait is how long a batch waits until enough is committed for the node to take it.
	pendingWait = time.Second
	pendingStep = 50 * time.Millisecond
)

// settle waits until the node has room for the next proposal, while it leads.
func (a *Appender) settle(ctx context.Context) {
	room := min(a.o.MaxUncommitted, mostUncommitted*batchEntries) - batchEntries
	for ctx.Err() == nil {
		s := a.group.Soft()
		mark := a.group.Committed()
		enough := int64(a.proposed.Index) - int64(max(0, room))
		if s.Role != consensus.Leader || s.Term != a.proposed.Term || mark.Load() >= enough {
			return
		}
		_ = mark.WaitUntil(ctx, enough, time.Now().Add(pendingStep)) // looked at above
	}
}

// propose gives entries to the node. Where too much is not committed yet it waits a while, so that who streams is slowed down
// and not refused.
func (a *Appender) propose(ctx context.Context, term raft.Term, b *proposal) (node.Proposal, error) {
	deadline := time.Now().Add(pendingWait)
	for {
		got, err := a.group.Propose(ctx, term, b.entries, b.callers...)
		if !errors.Is(err, node.ErrPendingFull) || time.Now().After(deadline) {
			return got, err
		}
		mark := a.group.Committed()
		_ = mark.WaitUntil(ctx, mark.Load()+1, time.Now().Add(pendingStep)) // the node says what came of it
	}
}

// proposal is a batch on its way to the node.
type proposal struct {
	entries []raft.Entry
	parts   []part
	callers []*spans.Caller
	keys    runs // of the entries, by their place among them
}

// part is one request of it.
type part struct {
	p     *Pending
	slots []int // per entry: its place among the entries; -1: it is stored, or is under way, at p.result.Indexes
	first int   // of the slots, where slots is nil
}

func (b *proposal) add(p *Pending) {
	b.parts = append(b.parts, part{p: p, first: len(b.entries)})
	b.entries = append(b.entries, p.entries...)
	b.addCaller(p)
}

// addCaller notes the trace of the request whose entries were added last, if that request is sampled.
func (b *proposal) addCaller(p *Pending) {
	if p.caller != nil {
		p.caller.Last = len(b.entries) - 1
		b.callers = append(b.callers, p.caller)
	}
}

// lookup finds out which entries of a request are new and adds those to the batch: all or, with an error, none.
func (a *Appender) lookup(p *Pending, b *proposal) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	mark := a.group.Committed()
	if p.after > raft.Index(mark.Load()) {
		return errdefs.Invalid("after_index", "%d is not committed; the commit index is %d", p.after, mark.Load())
	}
	n, first := len(p.entries), len(b.entries)
	known := a.window.any(p.first, n) || a.inflight.any(p.first, n) || b.keys.any(p.first, n)
	switch {
	case known:
		if err := a.sort(p, b); err != nil {
			return err
		}
	case p.after < a.window.start:
		return a.passed(p)
	default:
		b.add(p)
	}
	key := p.first
	for i := range n {
		if slot := b.parts[len(b.parts)-1].slot(i); slot >= first {
			b.keys.add(&key, raft.Index(slot))
		}
		key.Sequence++
	}
	return nil
}

func (a *Appender) passed(p *Pending) error {
	return ErrWindowPassed.With("after_index", p.after).With("window_start", a.window.start)
}

// sort adds a request of which some entries are stored already, or are under way.
func (a *Appender) sort(p *Pending, b *proposal) error {
	at := part{p: p, slots: make([]int, len(p.entries))}
	p.result.Indexes = make([]raft.Index, len(p.entries))
	fresh := b.entries
	key := p.first
	for i := range p.entries {
		at.slots[i] = -1
		if index, ok := a.window.find(&key); ok {
			p.result.Indexes[i] = index
		} else if index, ok := a.inflight.find(&key); ok {
			p.result.Indexes[i] = index
			p.await(a.epoch, index)
		} else if slot, ok := b.keys.find(&key); ok {
			at.slots[i] = int(slot)
		} else if p.after < a.window.start {
			return a.passed(p)
		} else {
			at.slots[i] = len(fresh)
			fresh = append(fresh, p.entries[i])
		}
		if at.slots[i] < len(b.entries) {
			p.result.Repeated++
		}
		key.Sequence++
	}
	if len(fresh) > len(b.entries) {
		b.entries = fresh
		b.addCaller(p)
	}
	b.parts = append(b.parts, at)
	return nil
}

// await has the request wait for an entry of a proposal.
func (p *Pending) await(got node.Proposal, index raft.Index) {
	if !p.wait || index > p.proposal.Last {
		p.proposal, p.wait = got, true
		p.proposal.Last = index
	}
}

// note remembers what the node took.
func (a *Appender) note(got node.Proposal, b *proposal) {
	a.proposed = raft.Mark{Index: got.Last, Term: got.First.Term}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.epoch = got
	for _, r := range b.keys.live() {
		for range r.count {
			if index := got.First.Index + r.index; index > a.window.applied.Index {
				a.inflight.add(&r.Key, index)
			}
			r.Sequence++
			r.index++
		}
	}
}

// slot returns the place of an entry among the proposal's entries.
func (at *part) slot(i int) int {
	if at.slots == nil {
		return at.first + i
	}
	return at.slots[i]
}

// finish answers a request with the indexes of its entries.
func (at *part) finish(got node.Proposal, err error) {
	p := at.p
	fresh := at.slots == nil
	if fresh {
		p.result.Indexes = make([]raft.Index, len(p.entries))
	}
	for i := range p.result.Indexes {
		slot := at.slot(i)
		if slot < 0 {
			continue
		}
		if err != nil {
			p.finish(err)
			return
		}
		index := got.First.Index + raft.Index(slot)
		p.result.Indexes[i] = index
		p.await(got, index)
	}
	p.result.Term = got.First.Term
	p.entries = nil
	p.finish(nil)
}

// ready returns the term in which this node leads and knows all keys of its log.
func (a *Appender) ready(ctx context.Context) (raft.Term, error) {
	s := a.group.Soft()
	if s.Role != consensus.Leader {
		return raft.NoTerm, notLeader(s.Leader)
	}
	a.mu.Lock()
	term, broken := a.term, a.broken
	a.mu.Unlock()
	if term == s.Term || broken != nil {
		return term, broken
	}
	index, err := a.group.Read(ctx) // confirmed: what a leader commits first is of its own term
	if err == nil {
		err = a.applied.Wait(ctx, int64(index))
	}
	if err != nil {
		return raft.NoTerm, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.inflight = newRuns()
	a.term = s.Term
	return a.term, nil
}

func notLeader(leader raft.NodeID) error {
	if leader == "" {
		return node.ErrNotLeader.WithRetry(50 * time.Millisecond)
	}
	return node.ErrNotLeader.With("leader", leader)
}
