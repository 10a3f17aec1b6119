package route

import (
	"math/rand/v2"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/services/internal/datapath/sendorder"
)

// maxOverlap bounds the batches of one request that are under way, each of which has a goroutine.
const maxOverlap = 256

// Place is the place of a batch among the batches of one request.
type Place struct {
	lines    *sendorder.Lines // There is one line for each broker group.
	shardKey uint32
	taken    func() // It lets the next batch begin, and may be called again.

	ticket *sendorder.Ticket
	broker *Broker // Its line has the ticket.
}

// SendInOrder calls send for each of count batches, and returns when all calls have. send passes the place on in
// Batch.Place. Each broker group then gets its batches in their order, but no batch waits for the answer to another.
// A batch that is rerouted comes behind the batches that its new broker group already has.
func SendInOrder(count int, send func(i int, place *Place)) {
	var all errgroup.Group
	all.SetLimit(maxOverlap)
	lines, shardKey := new(sendorder.Lines), rand.Uint32()
	for i := range count {
		taken := make(chan struct{})
		place := &Place{lines: lines, shardKey: shardKey, taken: sync.OnceFunc(func() { close(taken) })}
		all.Go(func() error {
			defer place.taken()
			send(i, place)
			place.ticket.End()
			return nil
		})
		<-taken
	}
	_ = all.Wait() // No call returns an error.
}

// ticketAt returns the ticket that keeps the batch behind the earlier batches for a broker group.
func (p *Place) ticketAt(b *Broker) *sendorder.Ticket {
	if p.broker != b {
		p.ticket.End()
		p.ticket, p.broker = new(sendorder.Ticket), b
		p.lines.Take(sendorder.Queue{Broker: b.Name}, p.ticket)
		p.taken()
	}
	return p.ticket
}
