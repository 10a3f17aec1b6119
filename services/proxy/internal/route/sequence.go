package route

import (
	"math/rand/v2"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/pkg/turn"
)

// maxOverlap bounds the batches of one request that are under way, each of which has a goroutine.
const maxOverlap = 256

// Place is the place of a batch among the batches of one request.
type Place struct {
	lines    *turn.Lines // There is one line for each broker group.
	shardKey uint32
	taken    func() // It lets the next batch begin, and may be called again.
}

// SendInOrder calls send for each of count batches, and returns when all calls have. send passes the place on in
// Batch.Place. Each broker group then gets its batches in their order, but no batch waits for the answer to another.
func SendInOrder(count int, send func(i int, place *Place)) {
	var all errgroup.Group
	all.SetLimit(maxOverlap)
	lines, shardKey := new(turn.Lines), rand.Uint32()
	for i := range count {
		taken := make(chan struct{})
		place := &Place{lines, shardKey, sync.OnceFunc(func() { close(taken) })}
		all.Go(func() error {
			defer place.taken()
			send(i, place)
			return nil
		})
		<-taken
	}
	_ = all.Wait() // No call returns an error.
}

// takeTicket puts the batch behind the earlier batches for a broker group. The caller ends the ticket.
func (p *Place) takeTicket(b *Broker) *turn.Turn {
	ticket := new(turn.Turn)
	p.lines.Take(turn.Queue{Broker: b.Name}, ticket)
	p.taken()
	return ticket
}
