package app

import (
	"fmt"
	"sync"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/internal/datapath/sendorder"
)

// batchesInLine begins puts of one to three messages in one line. It returns their bodies, and what waits until all are
// confirmed.
func (r *appenderRig) batchesInLine(count int) (bodies []string, wait func()) {
	var lines sendorder.Lines
	var all sync.WaitGroup
	for i := range count {
		from := len(bodies)
		for j := range 1 + i%3 {
			bodies = append(bodies, fmt.Sprint(i, "-", j))
		}
		p := putOf(bodies[from:]...)
		for j := range p.Messages {
			p.Messages[j].Properties = fmt.Appendf(nil, "UNIQ_KEY\x01%s\x02", p.Messages[j].Body)
		}
		p.OrderTicket, p.RetryPolicy = new(sendorder.Ticket), produce.RetryEvenIfUnknown
		lines.Take(sendorder.Queue{}, p.OrderTicket)
		all.Go(func() {
			defer p.OrderTicket.End()
			results, err := r.Append(r.t.Context(), &p)
			if err != nil || len(results) != len(p.Messages) {
				r.t.Errorf("put %d: %v, %v", i, results, err)
				return
			}
			for j, result := range results {
				if !client.Stored(result.GetStatus()) || result.GetMessageId() != string(p.Messages[j].Body) {
					r.t.Errorf("message %d of put %d: %v", j, i, result)
				}
			}
		})
	}
	return bodies, all.Wait
}

func TestAPromotionKeepsTheOrderOfPipelinedBatches(t *testing.T) {
	withEachAppender(t, func(t *testing.T, start func(...*node) *appenderRig) {
		g := group(t, syncMaster, 1)
		bodies, wait := start(g...).batchesInLine(500)
		if _, err := g[1].promote(false); err != nil {
			t.Error(err)
		}
		wait()
		g[1].awaitQueued(appendedTopic, len(bodies))
		g[1].wantBodies(appendedTopic, bodies...)
	})
}
