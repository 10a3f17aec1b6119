package client

import (
	"context"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/client/internal/attempt"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
)

const (
	// mostEndings bounds the endings of one request.
	mostEndings = 128
	// longestEndingGap is how long endings gather at most while a request is under way. Near the master, one request at
	// a time then serves them all. Far from it, requests overlap.
	longestEndingGap = 5 * time.Millisecond
)

// endingGroups joins the endings of transactions that come while a request is under way. The zero value is ready.
type endingGroups struct {
	mu   sync.Mutex
	last *endingGroup // It is the newest group, or nil.
}

// endingGroup is one request. The caller of its first ending sends it.
type endingGroup struct {
	// The lock of the endingGroups guards these.
	further []*Ending
	sealed  bool

	answered chan struct{}
	ended    []bool // It says which of the further endings are done. It may be read once answered is closed.
}

// join returns the group that takes an ending, and the ending's index among the further ones. If the ending begins a new
// group, the index is -1, and before is the previous group or nil.
func (gs *endingGroups) join(e *Ending) (g *endingGroup, index int, before *endingGroup) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if g = gs.last; g != nil && !g.sealed && len(g.further) < mostEndings-1 {
		g.further = append(g.further, proto.CloneOf(e)) // Its caller may leave before the request is sent.
		return g, len(g.further) - 1, nil
	}
	gs.last = &endingGroup{answered: make(chan struct{})}
	return gs.last, -1, g
}

// seal returns the request of a group, which takes no more endings.
func (gs *endingGroups) seal(g *endingGroup, first *Ending) *Ending {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if g.sealed = true; len(g.further) == 0 {
		return first
	}
	request := proto.CloneOf(first)
	request.Further, g.further = g.further, nil
	return request
}

// endInGroup is End. An ending that its group has not carried out goes alone afterwards, and so gets its own error.
func (p *Producer) endInGroup(ctx context.Context, e *Ending) error {
	ctx, cancel := p.c.bounded(ctx)
	defer cancel()
	g, index, before := p.endings.join(e)
	if index >= 0 {
		select {
		case <-g.answered:
			if index < len(g.ended) && g.ended[index] {
				return nil
			}
		case <-ctx.Done():
		}
		return p.endAlone(ctx, e)
	}
	if before != nil {
		select {
		case <-before.answered:
		case <-time.After(longestEndingGap):
		}
	}
	request, answer := p.endings.seal(g, e), sync.OnceFunc(func() { close(g.answered) })
	defer answer()
	return p.repeat(ctx, func(ctx context.Context, n *nodes.Node) error {
		defer answer()
		resp, err := p.c.endTransaction(ctx, n, request)
		if request == e {
			return err
		}
		g.ended, request = resp.GetFurtherEnded(), e                     // Only the first try is shared.
		if err != nil && attempt.Judge(err, true) == attempt.NotStored { // A further ending may be the cause.
			answer()
			_, err = p.c.endTransaction(ctx, n, e)
		}
		return err
	})
}

func (p *Producer) endAlone(ctx context.Context, e *Ending) error {
	return p.repeat(ctx, func(ctx context.Context, n *nodes.Node) error {
		_, err := p.c.endTransaction(ctx, n, e)
		return err
	})
}
