package classic

import (
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

// A pull that waits is parked: it has no goroutine, and its memory comes from the budget of what waits, which sends do
// not use. Whatever may end its wait pokes it, and it then looks again in a new goroutine.

const (
	// parkedCost is what a parked pull holds beside its filter, bytes. With rights it also holds signedCost.
	parkedCost, signedCost = 1 << 10, 768
	// resumedAtOnce is how many pulls are resumed in each round of the scheduler's queue.
	resumedAtOnce = 32
	// memoryPause is the pause between such rounds while the resumed pulls hold much memory.
	memoryPause = 10 * time.Millisecond
)

var (
	// errParked says that a request is not answered yet, and that its goroutine ends.
	errParked = errors.New("the pull is parked")
	// Clients pause for a second or more after this error.
	errNoWaiting = errBusy.WithMsg("too many pulls wait at this proxy")
)

// The states of a pull that may wait.
const (
	looking int32 = iota
	parked
	poked // since it last began to look
)

// parking is what a pull needs to wait.
type parking struct {
	state   atomic.Int32
	cursor  *cursor
	until   time.Time // when the client's time is over
	timer   *time.Timer
	charged int // bytes of the budget of what waits
}

// poke has the pull look again. Any lock may be held but the lock of wakeups.
func (p *pull) poke() {
	if p.state.Swap(poked) == parked {
		p.conn.s.wakeups.add(p)
	}
}

// listen has the pull poked by all changes that it depends on, until release.
func (p *pull) listen() {
	c := p.conn
	p.r.pull = p
	p.broker.ends.watch(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pulls == nil {
		c.pulls = map[*pull]struct{}{}
	}
	c.pulls[p] = struct{}{}
}

// release undoes listen and pause.
func (p *pull) release() {
	if p.timer != nil {
		p.timer.Stop()
	}
	p.broker.ends.forget(p)
	c := p.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.pulls, p)
	c.waiting -= int64(p.charged)
	c.s.core.Waiting.Give(int64(p.charged))
}

// pause prepares the pull to be parked for so long at most, and returns errParked unless there is no memory for that.
func (p *pull) pause(d time.Duration) error {
	if p.timer != nil {
		p.timer.Reset(d)
		return errParked
	}
	r, cost := p.r, parkedCost+len(p.group)+len(p.topic)+len(p.expressionType)
	if p.subscription != nil {
		cost += p.subscription.size()
	}
	var fields map[string]string
	if r.who.Caller != nil { // rights are checked again after each wait
		fields, cost = map[string]string{"consumerGroup": p.group, "topic": p.topic}, cost+signedCost
	}
	if !p.conn.takeWaiting(cost) {
		p.conn.s.core.Limits.Reach(core.LimitWaiting)
		return errNoWaiting
	}
	r.Fields, r.Remark, r.body = fields, "", nil
	p.charged, p.timer = cost, time.AfterFunc(d, p.poke)
	return errParked
}

// takeWaiting reports whether the connection may hold n more bytes of the budget of what waits. It gets half at most.
func (c *conn) takeWaiting(n int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	budget := &c.s.core.Waiting
	if c.waiting+int64(n) > budget.Most()/2 || !budget.Take(int64(n)) {
		return false
	}
	c.waiting += int64(n)
	return true
}

// park gives back the memory that a pull has held as a running request. Nothing of the pull may be used afterwards.
func (c *conn) park(p *pull, cost int) {
	c.take(-cost - p.r.decoded)
	p.r.decoded = 0
	if !p.state.CompareAndSwap(looking, parked) {
		c.s.wakeups.add(p)
	}
}

// wake has the held pulls of the connection look again.
func (c *conn) wake() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p := range c.pulls {
		p.poke()
	}
}

// wakeups holds the pulls that were poked while parked. One message may wake thousands, and they must take neither all
// CPU nor the memory of sends at once.
type wakeups struct {
	mu      sync.Mutex
	due     []*pull
	running bool // a goroutine takes from due
}

func (w *wakeups) add(p *pull) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.due = append(w.due, p); !w.running {
		w.running = true
		go w.run()
	}
}

// next takes the oldest pull. After the last one, the next add starts a new goroutine.
func (w *wakeups) next() (_ *pull, last bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.due[0]
	w.due[0], w.due = nil, w.due[1:]
	w.running = len(w.due) > 0
	return p, !w.running
}

func (w *wakeups) run() {
	grpcx.GrowStack()
	for n := 1; ; n++ {
		p, last := w.next()
		s := p.conn.s
		s.resumed.Add(requestCost)
		if last {
			p.resume()
			return
		}
		s.workers.run(p.resume)
		switch {
		case n%resumedAtOnce != 0:
		case s.resumed.Load() > s.o.MaxMemory/4:
			<-time.After(memoryPause)
		default:
			runtime.Gosched()
		}
	}
}

// resume goes on with a pull that was parked.
func (p *pull) resume() {
	c := p.conn
	mustWrite := c.work(p.r.kind, p.r, 0)
	c.s.resumed.Add(-requestCost)
	if mustWrite {
		c.gather()
		c.write()
	}
}
