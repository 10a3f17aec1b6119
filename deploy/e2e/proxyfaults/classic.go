package proxyfaults

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
)

// classicClients are the names of the Java and the Go application.
var classicClients = []string{"classic", "classicgo"}

func isClassic(c *steady.Client) bool { return slices.Contains(classicClients, c.Name) }

func (r *run) startClassic(ctx context.Context) {
	for _, name := range classicClients {
		r.startClient(ctx, name, r.nameServer, r.among(classics...)...)
		// The Go client never unlocks a queue: if it came first, the Java client would wait a minute for its share.
		r.await(ctx, "the Java client", func() bool { return r.history.Count("started") > 0 })
	}
}

// judgeClassic adds what the account does not show of the classic clients.
func (r *run) judgeClassic() {
	h := r.history
	for _, name := range classicClients {
		var counts []int
		for _, g := range classics {
			counts = append(counts, h.CountOf(name, "consumed", g.Name))
		}
		r.Check("faults: consumed by the client "+name+" in its groups", counts, "some in each", slices.Min(counts) > 0)
		var backs []time.Duration
		for _, at := range r.kills {
			back := judge.BackAfter(h.Times(name, "sent", ""), at, at.Add(outage))
			backs = append(backs, back.Round(100*time.Millisecond))
		}
		if len(backs) > 0 {
			r.Check("faults: the producer "+name+" is back after a kill -9 of the master", backs,
				fmt.Sprint("<= ", r.back), slices.Max(backs) <= r.back)
		}
	}
	for _, g := range classics {
		all, of := r.facts.Repeats(g, everyMessage)
		r.Note("faults: repeats, group "+g.Name, "%d of %d", len(all), of)
	}
}
