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
	"github.com/tandemlog/tandem/pkg/client/internal/share"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// propertyHalf is the message property that marks a half message, by the value "true".
const propertyHalf = "TRAN_MSG"

// Decision says whether a transaction is committed or rolled back.
type Decision = storagev1.TransactionOutcome

// These are the possible decisions. Undecided is valid only as an answer to a Check. The transaction then stays open,
// and the storage asks again later.
const (
	Undecided = storagev1.TransactionOutcome_TRANSACTION_OUTCOME_UNSPECIFIED
	Commit    = storagev1.TransactionOutcome_TRANSACTION_OUTCOME_COMMIT
	RollBack  = storagev1.TransactionOutcome_TRANSACTION_OUTCOME_ROLLBACK
)

// Check is the master's request to decide a transaction that has stayed open. It has the transaction's id, the message
// that began the transaction (its half message), and the number of this check, counted from 1.
type Check = storagev1.CheckTransactionsResponse

// AsHalf returns a copy of m that is marked as a half message of the given producer group. A half message begins a
// transaction: it is stored, but consumers get it only after the transaction is committed.
func AsHalf(m *Message, group string) *Message {
	m = editable(m)
	m.Properties[propertyHalf], m.Properties["PGROUP"] = "true", group
	return m
}

// PutHalf begins a transaction of the given producer group, and is the same as Put with AsHalf(m, group). The message
// is stored, but consumers get it only after you commit the result's TransactionId with EndTransaction. The transaction
// is sure to survive the loss of the master only if the error is nil.
//
// After ErrOutcomeUnknown, the half message may be stored, so the master may still send a Check for it.
func (p *Producer) PutHalf(ctx context.Context, group string, m *Message) (*Result, error) {
	return p.Put(ctx, AsHalf(m, group))
}

// EndTransaction commits a transaction or rolls it back. It retries until a master confirms or refuses the call, or
// until the time for retries is over. A refusal has one of these reasons:
//   - TRANSACTION_ENDED: the transaction has already ended with the opposite decision.
//   - TRANSACTION_NOT_FOUND: no half message has this transaction id.
//   - WRONG_PRODUCER_GROUP: another producer group has sent the half message.
//
// After any other error, the transaction may still be open. Call EndTransaction again, or let AnswerChecks decide it.
func (p *Producer) EndTransaction(ctx context.Context, group, transactionID string, d Decision) error {
	return p.End(ctx, &Ending{TransactionId: transactionID, ProducerGroup: group, Outcome: d})
}

// Ending is the request of Producer.End. It identifies a transaction, and says whether to commit it or roll it back.
type Ending = storagev1.EndTransactionRequest

// End is like EndTransaction, but lets the caller set every field of the request. Set e.FromCheck if the decision is
// the answer to a Check. Concurrent calls automatically share a request.
func (p *Producer) End(ctx context.Context, e *Ending) error {
	if !share.MayShare(ctx) {
		return p.endAlone(ctx, e)
	}
	return p.endInGroup(ctx, e)
}

// CheckOptions configure Producer.AnswerChecks. Group and Decide are required.
type CheckOptions struct {
	// Group is the producer group whose open transactions the caller decides.
	Group string
	// Decide looks up the state of the application's own transaction, and returns Commit, RollBack or Undecided. Any
	// process of the producer group may have begun that transaction. Up to 16 calls run concurrently.
	Decide func(context.Context, *Check) Decision
	// OnReady is called with the master's address each time a master has registered the caller for checks. It may be
	// nil.
	OnReady func(addr string)
	// OnError is called when a decision could not be stored, or when no master can be reached. It may be called
	// concurrently, and it may be nil.
	OnError func(error)
}

// parallelChecks limits how many checks are answered concurrently. Several run at once because each answer waits for
// the slaves.
const parallelChecks = 16

// AnswerChecks registers the caller with the master as a producer of o.Group. The master then asks it about
// transactions that have stayed open, and AnswerChecks sends back what o.Decide returns. The first check of a
// transaction goes to the Producer that sent the half message, if that Producer runs AnswerChecks. Later checks go to
// the group's producers in turn. If Decide returns RollBack and the sender commits afterwards, the commit wins.
//
// AnswerChecks keeps running through outages and changes of the master. It returns an error when ctx ends, the client
// is closed or a node refuses the request. Before it returns, it waits for all calls of Decide to finish.
func (p *Producer) AnswerChecks(ctx context.Context, o CheckOptions) error {
	if o.Decide == nil {
		return errdefs.Invalid("Decide", "is nil")
	}
	c := &checker{p: p, o: o, slots: make(chan struct{}, parallelChecks)}
	defer c.answers.Wait()
	return p.atMaster(ctx, c.listen, func(err error) { c.report(ctx, err) })
}

// atMaster runs stream at the master. Whenever the stream ends, it finds the current master and runs stream again. It
// returns when ctx ends, the client is closed or a node refuses the stream.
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

// listen receives checks from the node n until the stream ends, and answers each in its own goroutine. These goroutines
// outlive the stream, and send their answers to the new master if the master changes.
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
	// Each answer needs its own timeout, because a deadline of ctx applies to the whole call of AnswerChecks.
	ctx, cancel := context.WithTimeout(ctx, c.p.c.o.Timeout)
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
