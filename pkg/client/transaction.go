package client

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/attempt"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// propertyHalf is "true" in a half message.
const propertyHalf = "TRAN_MSG"

// Decision says how a transaction ends.
type Decision = storagev1.TransactionOutcome

// Decisions. Undecided is only an answer to a Check: the transaction stays open, and the storage asks again.
const (
	Undecided = storagev1.TransactionOutcome_TRANSACTION_OUTCOME_UNSPECIFIED
	Commit    = storagev1.TransactionOutcome_TRANSACTION_OUTCOME_COMMIT
	RollBack  = storagev1.TransactionOutcome_TRANSACTION_OUTCOME_ROLLBACK
)

// Check is the storage's question about an open transaction: its id, its message, and how often it has asked.
type Check = storagev1.CheckTransactionsResponse

// AsHalf returns a copy of m that is the half message of a transaction of a producer group.
func AsHalf(m *Message, group string) *Message {
	m = editable(m)
	m.Properties[propertyHalf], m.Properties["PGROUP"] = "true", group
	return m
}

// PutHalf begins a transaction of a producer group: m is stored, and consumers get it once the TransactionId of the
// result is committed. Only with StatusOK does the transaction outlast the loss of the master.
//
// It is Put of AsHalf. After ErrOutcomeUnknown a check may come for the message.
func (p *Producer) PutHalf(ctx context.Context, group string, m *Message) (*Result, error) {
	return p.Put(ctx, AsHalf(m, group))
}

// EndTransaction commits a transaction or rolls it back. It is repeated until a master confirms or refuses it
// (TRANSACTION_ENDED: it has the other outcome; TRANSACTION_NOT_FOUND; WRONG_PRODUCER_GROUP). After any other error the
// transaction may still be open: call again, or leave it to AnswerChecks.
func (p *Producer) EndTransaction(ctx context.Context, group, transactionID string, d Decision) error {
	return p.End(ctx, &Ending{TransactionId: transactionID, ProducerGroup: group, Outcome: d})
}

// EndTransactionOn is EndTransaction for a half message that must have been put to this topic. It is for a caller that
// acts for another, whose right on the topic it has checked.
func (p *Producer) EndTransactionOn(ctx context.Context, topic, group, transactionID string, d Decision) error {
	return p.End(ctx, &Ending{TransactionId: transactionID, ProducerGroup: group, Outcome: d, Topic: topic})
}

// EndTransactionAt is EndTransaction for a caller that only has the Offset and the MessageId of the half message.
func (p *Producer) EndTransactionAt(ctx context.Context, group string, offset int64, id string, d Decision) error {
	return p.End(ctx, &Ending{Offset: &offset, MessageId: id, ProducerGroup: group, Outcome: d})
}

// Ending names a transaction and its outcome.
type Ending = storagev1.EndTransactionRequest

// End is EndTransaction with every field of the request. A caller that passes on the answer to a check sets FromCheck.
func (p *Producer) End(ctx context.Context, e *Ending) error {
	return p.repeat(ctx, func(ctx context.Context, n *nodes.Node) error {
		return p.c.endTransaction(ctx, n, e)
	})
}

// CheckOptions say whose open transactions AnswerChecks decides, and how.
type CheckOptions struct {
	// Group is the producer group.
	Group string
	// Decide says what became of a transaction, which any process of the group may have begun. Up to 16 calls run at
	// once.
	Decide func(context.Context, *Check) Decision
	// OnReady is called with the master's address each time that one has registered the caller; may be nil.
	OnReady func(addr string)
	// OnError is called, also concurrently, when a decision was not stored or no master is reached; may be nil.
	OnError func(error)
}

// parallelChecks bounds the checks that are answered at once; each answer waits for the slaves.
const parallelChecks = 16

// AnswerChecks makes the caller a live producer of a group: the master asks it about transactions that have stayed
// open, and what Decide says is stored. The first check goes to the Producer that put the message, if that one answers
// checks, and the others go to the group's producers in turn. A later commit overrides a RollBack of Decide.
//
// It follows the master and outlasts outages. It returns, after the last call of Decide, when ctx ends (with its
// error), the client is closed or a node refuses the request.
func (p *Producer) AnswerChecks(ctx context.Context, o CheckOptions) error {
	if o.Decide == nil {
		return errdefs.Invalid("Decide", "is nil")
	}
	c := &checker{p: p, o: o, slots: make(chan struct{}, parallelChecks)}
	defer c.answers.Wait()
	return p.atMaster(ctx, c.listen, func(err error) { c.report(ctx, err) })
}

// atMaster keeps a stream open at each master in turn, until ctx ends, the client is closed or a node refuses it.
func (p *Producer) atMaster(
	ctx context.Context, stream func(context.Context, *nodes.Node) error, report func(error),
) error {
	const forever = 100 * 365 * 24 * time.Hour
	r := nodes.NewRetry(p.c.nodes, forever, func(err error, _ time.Duration) { report(err) })
	n, err := p.c.nodes.Guess()
	for err == nil {
		if err = nodes.Explain(stream(ctx, n), n.Addr); attempt.Judge(err, true) == attempt.NotStored {
			break
		}
		n, err = r.Next(ctx, n, err)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

type checker struct {
	p       *Producer
	o       CheckOptions
	slots   chan struct{}
	answers sync.WaitGroup
}

// listen reads one stream to its end. Answers that are under way go on, to the next master.
func (c *checker) listen(ctx context.Context, n *nodes.Node) error {
	stream, err := n.Delivery.CheckTransactions(ctx,
		&storagev1.CheckTransactionsRequest{ProducerGroup: c.o.Group, ProducerId: c.p.id, MarksAnswers: true})
	if err != nil {
		return err
	}
	for {
		check, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return errEnded
		case err != nil:
			return err
		case check.GetTransactionId() != "":
			c.slots <- struct{}{}
			c.answers.Go(func() {
				defer func() { <-c.slots }()
				if d := c.o.Decide(ctx, check); d != Undecided {
					c.report(ctx, c.end(ctx, check, d))
				}
			})
		case c.o.OnReady != nil:
			c.o.OnReady(n.Addr)
		}
	}
}

func (c *checker) end(ctx context.Context, check *Check, d Decision) error {
	ctx, cancel := context.WithTimeout(ctx, c.p.c.o.Timeout) // a deadline of ctx limits the whole loop
	defer cancel()
	return c.p.End(ctx, &Ending{
		TransactionId: check.GetTransactionId(), ProducerGroup: c.o.Group, Outcome: d, FromCheck: true,
	})
}

func (c *checker) report(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && c.o.OnError != nil {
		c.o.OnError(err)
	}
}
