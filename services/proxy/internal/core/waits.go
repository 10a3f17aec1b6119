package core

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// waits lets one receive wait at several broker groups. The waits that have not won go on for the consumer's next
// receive: cancelling one could leave messages that were leased at that moment hidden for 10 s. What a wait leases
// between two receives is given back unread.
type waits struct {
	mu   sync.Mutex
	left map[waitKey][]*wait // those that no receive listens to
}

type waitKey struct {
	Subscription
	client string
	broker *route.Broker
}

type wait struct {
	key   waitKey
	terms Terms
	// Guarded by waits.mu.
	cancel context.CancelFunc // nil: it has ended
	to     *listener          // nil: no receive listens
}

// listener is a receive that waits.
type listener struct {
	results chan waitResult
	turn    readTurn
	memory  *receiveMemory
	// readContext returns the context of a read, which ends when the receive does.
	readContext func() (context.Context, context.CancelFunc)
}

type waitResult struct {
	wait  *wait
	batch Batch
	err   error
}

func (r *receive) keyAt(b *route.Broker) waitKey {
	return waitKey{r.terms.Subscription, r.terms.ClientID, b}
}

// has reports whether an earlier receive with the same terms has left a wait at b.
func (ws *waits) has(r *receive, b *route.Broker) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return slices.ContainsFunc(ws.left[r.keyAt(b)], func(w *wait) bool { return w.terms == r.terms })
}

// rejoinEvery is how often a receive that waits looks for broker groups that have returned.
const rejoinEvery = 500 * time.Millisecond

// atAll returns the first batch of any of the brokers, or of another group of the topic that returns from an outage
// meanwhile. A failure counts only when all have failed.
func (ws *waits) atAll(ctx context.Context, r *receive, brokers []*route.Broker, end time.Time) (Batch, error) {
	ctx, endReads := context.WithCancel(ctx)
	defer endReads()
	to := &listener{results: make(chan waitResult, len(r.topic.QueueDatas)), turn: make(readTurn, 1), memory: r.memory}
	to.readContext = func() (context.Context, context.CancelFunc) { return context.WithCancel(ctx) }
	open, isOver := map[*route.Broker]*wait{}, false
	defer ws.leave(open, to.results)
	for _, b := range brokers {
		open[b] = ws.listen(ctx, r, b, end, to)
	}
	over := time.NewTimer(time.Until(end))
	defer over.Stop()
	var refusing []*route.Broker // those that have failed for another cause than an outage
	for {
		var rejoin <-chan time.Time
		if len(open)+len(refusing) < len(r.topic.QueueDatas) {
			rejoin = time.After(rejoinEvery)
		}
		select {
		case <-rejoin:
			if r.mustEnd() {
				return Batch{}, ErrNoMessage
			}
			for _, s := range r.topic.QueueDatas {
				if b := s.Broker; open[b] == nil && b.CanServeReceives() && !slices.Contains(refusing, b) {
					open[b] = ws.listen(ctx, r, b, end, to)
				}
			}
		case got := <-to.results:
			b := got.wait.key.broker
			delete(open, b)
			switch {
			case got.err != nil && r.mustEnd():
				return Batch{}, ErrNoMessage
			case errors.Is(got.err, ErrNoMessage) && time.Until(end) > 0: // it was an earlier receive's
				open[b] = ws.listen(ctx, r, b, end, to)
			case got.err == nil || len(open) == 0:
				return got.batch, got.err
			case !Outage(got.err):
				refusing = append(refusing, b)
			}
		case <-over.C:
			if isOver || len(to.turn) == 0 {
				return Batch{}, ErrNoMessage
			}
			isOver = true // What is being read gets the rest of the caller's time.
			over.Reset(time.Until(beforeDeadline(ctx, end.Add(pollReadTimeout))))
		case <-ctx.Done():
			return Batch{}, ctx.Err()
		}
	}
}

// listen takes over a wait that was left at b, or begins one.
func (ws *waits) listen(ctx context.Context, r *receive, b *route.Broker, end time.Time, to *listener) *wait {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	key := r.keyAt(b)
	if left := ws.left[key]; len(left) > 0 {
		w := left[0]
		ws.drop(w)
		if w.terms == r.terms {
			w.to = to
			return w
		}
		w.cancel() // else a consumer that changes its terms would pile them up
	}
	ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), end.Add(pollTimeout))
	w := &wait{key: key, terms: r.terms, cancel: cancel, to: to}
	go func() {
		defer cancel()
		waiting := *r
		waiting.request.BeginRead = func() (context.Context, context.CancelFunc) {
			return ws.beginRead(ctx, w, &waiting)
		}
		batch, err := waiting.at(ctx, b, time.Until(end))
		if errors.Is(err, context.Canceled) { // A later receive may have taken over meanwhile.
			err = ErrNoMessage
		}
		ws.mu.Lock()
		defer ws.mu.Unlock()
		ws.drop(w)
		if w.to != nil {
			w.to.results <- waitResult{w, batch, err}
		} else if err == nil {
			batch.GiveBack()
		}
		w.cancel = nil
	}()
	return w
}

// beginRead returns the context in which a wait reads what it has leased, and gives it the memory of its listener.
// Without a listener the context has ended already.
func (ws *waits) beginRead(ctx context.Context, w *wait, waiting *receive) (context.Context, context.CancelFunc) {
	ws.mu.Lock()
	to := w.to
	ws.mu.Unlock()
	if to == nil {
		ended, cancel := context.WithCancel(ctx)
		cancel()
		return ended, cancel
	}
	waiting.memory = to.memory
	read, cancel := to.readContext()
	passTurn := to.turn.await(read)
	began := time.Now()
	return read, func() {
		avoidIfOvertaken(read, w.key.broker, began)
		cancel()
		passTurn()
	}
}

// leave ends the listening of a receive, and gives back what has come too late for it.
func (ws *waits) leave(open map[*route.Broker]*wait, results chan waitResult) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, w := range open {
		w.to = nil
		if w.cancel != nil {
			ws.left[w.key] = append(ws.left[w.key], w)
		}
	}
	close(results)
	for late := range results {
		if late.err == nil {
			late.batch.GiveBack()
		}
	}
}

func (ws *waits) drop(w *wait) {
	left := slices.DeleteFunc(ws.left[w.key], func(other *wait) bool { return other == w })
	ws.left[w.key] = left
	if len(left) == 0 {
		delete(ws.left, w.key)
	}
}
