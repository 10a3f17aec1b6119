package rpc

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// A send that has to wait before its append, as for a new topic or for the search for an earlier try, leaves its group
// and gets a goroutine. So does each send that follows it in its queue. All other sends go on.

// Sizes, bytes.
const (
	// parkedMemory bounds the memory of these sends. A further one is refused, and its proxy tries again.
	parkedMemory = 64 << 20
	// parkedSendCost is the stack of a goroutine, and parkedMessageCost is what a message takes beside its bytes.
	parkedSendCost, parkedMessageCost = 8 << 10, 160
)

// parkedSend is what the following send knows of a send that has left its group.
type parkedSend struct {
	decided chan struct{} // is closed when inLog is final.
	inLog   atomic.Bool
}

func (a *parkedSend) isInLog() bool { return a != nil && a.inLog.Load() }

// afterRefusal parks a send if a wait can still get it into the log in its order, and else returns its error.
func (s *sendSession) afterRefusal(send *activeSend) (*parkedSend, error) {
	wouldWait := errors.Is(send.Err, store.ErrWouldWait)
	if !wouldWait && !errors.Is(send.Err, store.ErrNotNext) {
		return nil, send.Err
	}
	// The store may find that a send has to wait before it refuses the send before that one.
	if before := s.state(send.after); before.parked != nil || wouldWait && (send.after == 0 || before.inLog) {
		return s.park(*send, before.parked)
	}
	return nil, store.ErrNotNext
}

// park carries a send out beside the session, after the send before it. That one may be nil.
func (s *sendSession) park(send activeSend, before *parkedSend) (*parkedSend, error) {
	size := int64(parkedSendCost)
	for i := range send.Messages {
		size += int64(parkedMessageCost + len(send.Messages[i].Body) + len(send.Messages[i].Properties))
	}
	if size = min(size, parkedMemory); !s.parked.TryAcquire(size) {
		return nil, grpcx.ErrNoMemory
	}
	send.Put = store.Put{
		Context: send.Context, Messages: slices.Clone(send.Messages), IsBatch: send.IsBatch, Wait: send.Wait,
	}
	for i := range send.Messages { // The caller uses their memory again.
		m := &send.Messages[i]
		m.Body, m.Properties = slices.Clone(m.Body), slices.Clone(m.Properties)
	}
	own := &parkedSend{decided: make(chan struct{})}
	go func() {
		s.beginAfter(before, &send.Put)
		own.inLog.Store(send.InLog() || send.RefusedForGood()) // The store sees a send only after its predecessor.
		close(own.decided)
		send.Messages = nil
		s.parked.Release(size)
		s.finish([]*activeSend{&send})
	}()
	return own, nil
}

// beginAfter appends a put that may wait until its deadline.
func (s *sendSession) beginAfter(before *parkedSend, p *store.Put) {
	unbounded := p.Context
	ctx, cancel := context.WithDeadline(unbounded, p.Wait.Deadline)
	defer cancel()
	if before != nil {
		select {
		case <-before.decided:
		case <-ctx.Done():
		}
		if !before.isInLog() {
			p.Err = store.ErrNotNext
			return
		}
	}
	p.Context, p.Wait.NonBlocking = ctx, false
	s.begin([]*store.Put{p})
	p.Context = unbounded
}
