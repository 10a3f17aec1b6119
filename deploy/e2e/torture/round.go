package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/harness"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rounds"
)

// torture is a run of rounds, in which an operator promotes.
type torture struct {
	*rounds.Run
	secure           bool
	statuses, waited rounds.Tally
	messages, reads  int
	vanished, maybes int // as in history

	// Of this life.
	group  *group
	puts   *harness.Puts
	ends   []int64  // of the queues, after the last round
	latest *history // of the last round
}

func (t *torture) Begin(ctx context.Context, l *cluster.Launcher, life int) {
	s := settings{refuse: life%2 == 1, flush: "ASYNC_FLUSH", copies: roles, required: 1, logSize: 32 << 20}
	if life%4 >= 2 {
		s.flush = "SYNC_FLUSH"
	}
	s.secure = t.secure
	t.puts, t.ends = newPuts(), make([]int64, queues)
	t.group = newGroup(ctx, l, s)
	t.group.start()
	t.group.prepare(ctx, 2*time.Second)
}

func (t *torture) Round(ctx context.Context, _ int, p rounds.Plan) (string, harness.Violations) {
	c, h, from := t.group, &history{}, t.ends
	rd := startReaders(ctx, c, from)
	defer rd.Cancel()
	ld := startLoad(ctx, c, t.puts, time.Now().Add(p.Lasts))
	p.CarryOut(ctx, t.inflict)
	err := c.Heal()
	ld.Stop()
	must.Do(err)
	h.bad.Try(func() { t.ends = h.check(ctx, c, t.puts, rd) })
	put := 0
	for q := range t.ends {
		put += int(t.ends[q] - from[q])
	}
	t.latest, t.messages, t.reads, t.vanished = h, t.messages+put, t.reads+h.reads, t.vanished+h.vanished
	return fmt.Sprintf("refuse=%-5t %-11s %6d messages", c.refuse, c.flush, put), h.bad
}

// End takes the counts that span a life.
func (t *torture) End(context.Context) {
	t.maybes += t.latest.maybes
	t.waited.Add(t.latest.waited)
	t.statuses.Add(t.puts.TakeStatuses())
}

func (t *torture) Summary() string {
	return fmt.Sprintf("%d messages stored, %d of them without PUT_OK (puts: %v), %d reads; %d reads of messages "+
		"without PUT_OK that vanished later, as may be without refuseWithoutReplicas; waited: %v",
		t.messages, t.maybes, &t.statuses, t.reads, t.vanished, &t.waited)
}

// check waits until a healed cluster without writers is in sync, ends the readers and checks the history. It returns
// the ends of the queues.
func (h *history) check(ctx context.Context, c *group, puts *harness.Puts, rd *reading) (ends []int64) {
	end, _ := c.inSync(ctx)
	var img harness.Image
	for id, n := range c.Nodes {
		var got harness.Image
		must.In(n.Name, func() { got = puts.Read(ctx, c.message(id), queues, c.checked) })
		bad, maybes := puts.Check(n.Name, got)
		h.bad = append(h.bad, bad...)
		if id == 0 {
			img, h.maybes = got, maybes
		} else if !slices.EqualFunc(img, got, slices.Equal[[]harness.Record]) {
			h.bad.Add("%s: its queues show other messages than the queues of n0", n.Name)
		}
	}
	c.checked = img
	h.checkBytes(ctx, c, end)
	h.checkWaiters(ctx, c)
	h.bad.Try(func() { rd.end(ctx, img) })
	for _, r := range rd.all {
		h.checkReader(r, img, puts.All, c.refuse || c.failover)
		for _, s := range r.seen {
			h.reads += len(s)
		}
	}
	for _, records := range img {
		ends = append(ends, int64(len(records)))
	}
	return ends
}
