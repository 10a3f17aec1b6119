package rpc

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

const (
	// sessionRoom bounds the messages of a session that are not answered yet. A further group waits.
	sessionRoom = 32 << 10
	// rememberedSends is how far back a send may name the one before it. Otherwise it gets sendgroup.ErrNotNext.
	rememberedSends = sendgroup.MaxMessages
)

// sendSession is a sendgroup.AppendSession. The caller of Append owns all of its fields that change.
type sendSession struct {
	*Sends
	ctx    context.Context //nolint:containedctx // The waits of all groups end with the session.
	answer func([]sendgroup.Outcome)
	room   *semaphore.Weighted
	recent [rememberedSends]sendState // by the number of a send

	// These two are only memory for the next group.
	messages []store.Message
	puts     []*store.Put
}

// sendState is what a later send needs to know of the one that it follows.
type sendState struct {
	number uint64
	inLog  bool
	put    *store.Put  // is set while its group is being appended.
	parked *parkedSend // is set if it has left its group to wait.
}

// sendGroup is the sends of a group until they are answered.
type sendGroup struct {
	sends   []activeSend
	waiting []*activeSend
}

var sendGroups = sync.Pool{New: func() any { return new(sendGroup) }}

// state returns what is known of a send. It is the zero value if that send is forgotten or has never come.
func (s *sendSession) state(number uint64) sendState {
	if state := s.recent[number%rememberedSends]; state.number == number {
		return state
	}
	return sendState{}
}

// Append implements sendgroup.AppendSession.
func (s *sendSession) Append(group []*sendgroup.Send) {
	count := 0
	for _, send := range group {
		count += len(send.Messages)
	}
	if s.room.Acquire(s.ctx, int64(min(count, sessionRoom))) != nil {
		return // The session has ended, and its caller has given up all sends.
	}
	g := sendGroups.Get().(*sendGroup) //nolint:errcheck // The pool holds nothing else.
	g.sends = slices.Grow(g.sends, len(group))[:len(group)]
	messages, puts := slices.Grow(s.messages, count), s.puts
	for i, send := range group {
		active := &g.sends[i]
		messages = s.activate(s.ctx, active, send, messages)
		if s.order(active); active.Err == nil {
			puts = append(puts, &active.Put)
		}
	}
	s.begin(puts)
	ended := s.distribute(g)
	clear(messages)
	clear(puts)
	if count <= sendgroup.MaxMessages {
		s.messages, s.puts = messages[:0], puts[:0]
	}
	s.finish(ended)
	if len(g.waiting) == 0 {
		g.release()
		return
	}
	go s.await(g)
}

// remember records the state of a send. A send that is refused for good gets the state of the one before it, which its
// follower then follows.
func (s *sendSession) remember(send *activeSend, state sendState) {
	if send.RefusedForGood() {
		state = s.state(send.after)
		state.inLog = state.inLog || send.after == 0
	}
	state.number = send.number
	s.recent[send.number%rememberedSends] = state
}

// order ties a send to the one that it follows.
func (s *sendSession) order(send *activeSend) {
	switch before := s.state(send.after); {
	case send.Err != nil, send.after == 0, before.inLog, before.parked.isInLog():
	case before.put != nil && before.put.Err == nil:
		send.After, send.PassesRefused = before.put, true
	default:
		send.Err = store.ErrNotNext
	}
	s.remember(send, sendState{put: &send.Put})
}

// begin appends puts, unless the storage has stopped.
func (s *Sends) begin(puts []*store.Put) {
	failAll := func(err error) {
		for _, p := range puts {
			p.Err = err
		}
	}
	if !s.appending.TryAcquire(1) {
		failAll(store.ErrStopping)
		return
	}
	defer s.appending.Release(1)
	defer func() {
		if p := recover(); p != nil {
			s.o.Log.Error("a group of sends panicked", "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
			failAll(errdefs.Newf(errdefs.Internal, "PANIC", "the put failed inside the storage: %v", p))
		}
	}()
	s.service.store.BeginGroup(puts)
}

// distribute decides who goes on with each send of an appended group, and returns those that need no wait.
func (s *sendSession) distribute(g *sendGroup) (ended []*activeSend) {
	for i := range g.sends {
		send := &g.sends[i]
		state := sendState{inLog: send.InLog()}
		if send.Err != nil {
			state.parked, send.Err = s.afterRefusal(send)
		}
		s.remember(send, state)
		send.Messages, send.After = nil, nil
		switch {
		case state.parked != nil:
		case send.Err != nil, !send.Pending.MayWait():
			ended = append(ended, send)
		case send.span != nil && send.Pending.WaitsTwice(): // Otherwise a neighbour's slow slave would look like a slow flush.
			go s.finish([]*activeSend{new(*send)})
		default:
			g.waiting = append(g.waiting, send)
		}
	}
	return ended
}

// await answers the sends of a group that wait for the flush or for slaves. Usually one report confirms them all. If
// none comes, each must still be answered before its own deadline.
func (s *sendSession) await(g *sendGroup) {
	defer g.release()
	slices.SortStableFunc(g.waiting, func(a, b *activeSend) int { return a.Wait.Deadline.Compare(b.Wait.Deadline) })
	from := 0
	for i, send := range g.waiting {
		if i > 0 && send.Pending.MayWait() { // The sends that have their outcome do not wait with this one.
			s.reply(g.waiting[from:i])
			send.Pending.Follow(&g.waiting[from].Pending)
			from = i
		}
		s.conclude(send)
	}
	s.reply(g.waiting[from:])
}

// finish waits for the outcomes of sends, and answers them together.
func (s *sendSession) finish(sends []*activeSend) {
	for _, send := range sends {
		s.conclude(send)
	}
	s.reply(sends)
}

// reply answers sends that are concluded.
func (s *sendSession) reply(sends []*activeSend) {
	count := 0
	for _, send := range sends {
		count += send.count
	}
	if count == 0 {
		return
	}
	outcomes, results := make([]sendgroup.Outcome, len(sends)), sendgroup.NewResults(count)
	timing := sharedTiming(sends)
	for i, send := range sends {
		outcomes[i] = send.outcome(results[:send.count:send.count])
		outcomes[i].Timing = timing
		results = results[send.count:]
	}
	s.answer(outcomes)
	s.room.Release(int64(min(count, sessionRoom)))
}

func (g *sendGroup) release() {
	clear(g.sends)
	clear(g.waiting)
	g.sends, g.waiting = g.sends[:0], g.waiting[:0]
	sendGroups.Put(g)
}
