package coordinator

import (
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

const walkAttempts = 3

// fact is the truth about a message. A reset or a truncation replaces it.
type fact struct {
	sent     int
	finished bool
}

// pledge is what the running coordinator has said of a message.
type pledge struct {
	until    time.Time
	delivery uint64
	attempt  int32
	acked    bool
}

type holding struct {
	message
	fact    *fact
	handled bool
}

type walker struct {
	attempt    int
	held, lost []holding
}

type kept struct {
	data    []byte
	pledges map[*fact]pledge
}

// walk plays three members against one queue, with lost answers, restarts from any older snapshot, truncations, resets
// and retention.
type walk struct {
	*rig
	*rand.Rand
	ordered, calm bool
	facts         []*fact // by queue offset
	pledges       map[*fact]pledge
	walkers       [3]walker
	used          []holding
	snapshots     []kept
}

func TestWalk(t *testing.T) {
	walks := uint64(300)
	if testing.Short() {
		walks = 20
	} else if os.Getenv("TANDEM_SOAK") != "" {
		walks = 20_000
	}
	for seed := range walks {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			simulate(t, func(r *rig) {
				w := &walk{rig: r, Rand: rand.New(rand.NewPCG(seed, 1)), ordered: seed%2 == 0}
				w.pledges, w.snapshots = map[*fact]pledge{}, []kept{{}}
				r.expect(&request{})
				for range 200 {
					w.step()
				}
				w.finish()
			})
		})
	}
}

func (w *walk) step() {
	who, begin := w.IntN(len(w.walkers)), int(w.begins[place{"T", 0}])
	anywhere := begin + w.IntN(len(w.facts)-begin+1)
	switch c, n := &w.walkers[who], w.IntN(100); {
	case n < 15:
		w.put("T", 0, 1)
		w.facts = append(w.facts, &fact{})
	case n < 40:
		w.poll(who)
	case n < 65:
		w.handle(c)
	case n < 74:
		if len(w.used) > 0 {
			w.report(w.used[w.IntN(len(w.used))], 0)
		}
	case n < 76:
		*c = walker{attempt: c.attempt + 1}
	case n < 92:
		pass(time.Duration(w.IntN(3)) * time.Second)
		w.snapshots = append(w.snapshots, kept{w.snapshot(), maps.Clone(w.pledges)})
	case n < 93:
		w.must(w.tables.FlushCommits(w.t.Context()))
	case n < 95:
		w.takeOver()
	case n < 98:
		w.facts = w.facts[:max(anywhere, len(w.facts)-w.IntN(5))]
		w.takeOver(int64(len(w.facts)))
	case n < 99:
		w.retain(int64(anywhere))
		for _, f := range w.facts[:anywhere] { // A member that holds a removed message may still acknowledge it.
			f.finished = true
			delete(w.pledges, f)
		}
	default:
		w.reset(int64(anywhere))
		for i := range w.facts {
			w.facts[i] = &fact{finished: i < anywhere}
		}
	}
}

func (w *walk) takeOver(starts ...int64) {
	from := w.snapshots[max(0, len(w.snapshots)-1-w.IntN(1+w.IntN(12)))]
	w.restart(from.data, starts...)
	clear(w.pledges)
	for f, p := range from.pledges {
		if !p.acked {
			w.pledges[f] = pledge{delivery: p.delivery, attempt: p.attempt}
		}
	}
}

// running reports whether the lease of h still holds.
func (w *walk) running(h holding) bool {
	p := w.pledges[h.fact]
	return p.delivery == h.Delivery && p.until.After(time.Now()) && slices.Contains(w.facts, h.fact)
}

func (w *walk) poll(who int) {
	c := &w.walkers[who]
	got := w.lease(&request{
		ClientId: strconv.Itoa(who), AttemptId: strconv.Itoa(c.attempt), MaxMessages: 1 + w.Int32N(3),
		Invisible: seconds(5), Ordered: w.ordered, MaxAttempts: walkAttempts,
	})
	for _, h := range c.lost {
		w.check(!w.running(h) || slices.Contains(got, h.message), "REPEATED: %v is not among %v", h, got)
	}
	if len(c.lost) == 0 && !w.calm && w.IntN(8) == 0 {
		w.settle(returned, 0, got[:w.IntN(len(got)+1)]...) // the rest runs out
		return
	}
	if len(got) > 0 && got[0].action == deliver && w.IntN(8) == 0 && len(c.lost) == 0 {
		w.filter(got[0])
		w.settle(returned, 0, got...)
		return
	}
	c.lost = nil
	for _, m := range got {
		if h := (holding{message: m, fact: w.facts[m.QueueOffset]}); m.action == deliver {
			w.deliver(h, got)
			c.lost = append(c.lost, h)
		} else {
			w.check(h.fact.sent >= walkAttempts, "TOOFEW: %v after %d deliveries", m, h.fact.sent)
			if h.handled = w.IntN(4) > 0; h.handled {
				h.fact.finished = true
				w.report(h, 0)
			}
		}
	}
	if w.calm || w.IntN(7) > 0 {
		*c = walker{attempt: c.attempt + 1, held: slices.Concat(c.held, c.lost)}
	}
}

// filter rejects some messages from m on, and then dies.
func (w *walk) filter(m message) {
	req := &configsyncv1.SkipRequest{Handle: m.handle, End: min(m.QueueOffset+6, int64(len(w.facts)))}
	for offset := m.QueueOffset; offset < req.GetEnd(); offset++ {
		if w.IntN(2) == 0 {
			req.Matches = append(req.Matches, offset)
		} else {
			w.facts[offset].finished = true
		}
	}
	_, err := w.c.Skip(w.t.Context(), req)
	w.must(err)
}

func (w *walk) deliver(h holding, batch []message) {
	if p := w.pledges[h.fact]; p.delivery != h.Delivery { // else it is repeated, also by a later coordinator
		w.check(!p.acked && !p.until.After(time.Now()), "TWICE: %v, %v", h, p)
		w.check(h.Attempt > p.attempt, "ATTEMPT: %v after %d", h, p.attempt)
		h.fact.sent++
	}
	for i, f := range w.facts {
		if w.ordered && !slices.ContainsFunc(batch, func(m message) bool { return m.QueueOffset == int64(i) }) {
			w.check(!w.pledges[f].until.After(time.Now()), "INFLIGHT: %v while %d is held", h, i)
			w.check(f.finished || int64(i) > h.QueueOffset, "ORDER: %v before %d", h, i)
		}
	}
	w.settle(sent, 0, h.message)
	w.pledges[h.fact] = pledge{until: time.Now().Add(5 * time.Second), delivery: h.Delivery, attempt: h.Attempt}
}

func (w *walk) handle(c *walker) {
	if len(c.held) == 0 {
		return
	}
	h := c.held[0]
	h.handled = h.QueueOffset%6 != 5 && w.IntN(6) > 0
	h.fact.finished = h.fact.finished || h.handled
	c.held, w.used = c.held[1:], append(w.used, h)
	if w.calm || w.IntN(8) > 0 {
		w.report(h, time.Duration(w.IntN(3))*time.Second)
	}
}

// report acknowledges a message that was handled, and postpones any other.
func (w *walk) report(h holding, d time.Duration) {
	p, running := w.pledges[h.fact], w.running(h)
	if !h.handled {
		w.check(w.settle(later, d, h.message) || !running, "REFUSED: %v", h)
		if p.delivery == h.Delivery && running {
			p.until = time.Now().Add(d)
		}
		w.pledges[h.fact] = p
		return
	}
	before := w.unfinished()
	w.check(w.ack(h.message) || !running, "REFUSED: %v", h)
	if w.unfinished() < before {
		w.check(w.facts[h.QueueOffset] == h.fact, "WRONG: %v has finished another message", h)
		w.pledges[h.fact] = pledge{acked: true}
	}
}

func (w *walk) unfinished() (n int64) {
	for _, q := range w.describe().GetQueues() {
		n += q.GetEnd() - q.GetNext() + int64(q.GetInFlight()+q.GetDue())
	}
	return n
}

// finish lets nothing fail any more but the handlers.
func (w *walk) finish() {
	w.calm = true
	for i := 0; i == 0 || w.unfinished() > 0; i++ {
		w.check(i < 1000, "STUCK: %v", w.describe())
		for who := range w.walkers {
			for w.poll(who); len(w.walkers[who].held) > 0; {
				w.handle(&w.walkers[who])
			}
		}
		pass(2 * time.Second)
	}
	for i, f := range w.facts {
		w.check(f.finished, "LOST: offset %d", i)
	}
}
