package archive

import (
	"context"
	"fmt"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
)

var protocols = map[string]string{grpcClient: "gRPC", classicClient: "the classic protocol"}

// progress follows the ordered groups through the bulk, whose streams have numbers from 0 on.
type progress struct {
	*steady.Load
	taken int // events

	groups   map[string]*orderedGroup
	disorder []string
}

// orderedGroup is what a group has consumed.
type orderedGroup struct {
	next          map[string]judge.Cursor // by stream
	done, repeats int
	first, last   time.Time
}

func newProgress(load *steady.Load) *progress {
	p := &progress{Load: load, groups: map[string]*orderedGroup{}}
	for _, name := range clientNames {
		p.groups[name+"-fifo"] = &orderedGroup{next: map[string]judge.Cursor{}}
	}
	return p
}

// update takes the new events. It allows repeats, as a new master may lack the newest offsets.
func (p *progress) update() {
	p.Read()
	for _, e := range p.Events[p.taken:] {
		g, stream := p.groups[e.Group], e.Message.Stream
		if g == nil || e.What != "consumed" {
			continue
		}
		next := g.next[stream]
		found := next.Take(e.Group+" in "+stream, int64(e.Message.Number))
		if next == g.next[stream] {
			g.repeats++
			continue
		}
		if g.done == 0 {
			g.first = e.At
		}
		g.done += int(next - g.next[stream])
		g.last, g.next[stream] = e.At, next
		p.disorder = append(p.disorder, judge.Texts(found)...)
	}
	p.taken = len(p.Events)
}

// span returns how far the slower and the faster ordered group have come.
func (p *progress) span() (least, most int) {
	a, b := p.groups[grpcClient+"-fifo"].done, p.groups[classicClient+"-fifo"].done
	return min(a, b), max(a, b)
}

func (p *progress) String() string {
	return fmt.Sprintf("%d messages by gRPC, %d classic",
		p.groups[grpcClient+"-fifo"].done, p.groups[classicClient+"-fifo"].done)
}

// patiently repeats a call until it succeeds. The catalogue of a year can take minutes.
func patiently[T any](ctx context.Context, what string, call func(context.Context) (T, error)) (T, error) {
	limit := wait.Limit{Patience: 5 * cluster.Patience, Pause: 10 * time.Millisecond}
	return wait.Status(ctx, limit, what, call, func(T) bool { return true })
}
