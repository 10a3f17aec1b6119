package failover

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/waiting"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
)

const (
	logFile = 1 << 20
	// ballast is how much the log is overfilled at the start.
	ballast = 2 * logFile
	// messageSize is more than a message of the load takes on average, with its share of those that wait.
	messageSize = 700
	kinds       = int(waiting.CheckRolledBack) + 1
)

// waiters is the load of a cluster with retention: delayed, recalled and transactional messages.
type waiters struct {
	waiting.Book
	next     [waiting.Queues]int64 // to be read
	prepared bool                  // the log is filled, and checks are answered
}

// prepare waits for a fresh cluster. With retention it puts messages that wait for 10 to 20 s, and then more than
// maxLogSize: retention has to carry them forward, and removes a file for each one that the load fills.
func (c *group) prepare(ctx context.Context) {
	const leastDelay = 10 * time.Second
	_, master := c.inSync(ctx)
	if c.logSize == 0 {
		return
	}
	p := c.Client.Producer(client.ProducerOptions{RetryFor: healTime})
	defer c.answerChecks(ctx)
	ctx, cancel := context.WithTimeout(ctx, healTime)
	defer cancel()
	for i := range 5 * kinds {
		c.waiters.Put(ctx, p, waiting.Kind(i%kinds), leastDelay+rand.N(leastDelay))
	}
	m := &client.Message{Topic: "Ballast", Body: make([]byte, logFile/17-500)}
	for _, bytes := range []int64{c.logSize - 2*ballast, 3 * ballast} {
		for range bytes / logFile * 17 {
			_, _ = p.Put(ctx, m) // the check sees whether files went
		}
		c.readDelivered(ctx, master) // before retention has it
	}
}

// answerChecks lasts as long as the cluster. Were it to end earlier, transactions would stay open.
func (c *group) answerChecks(ctx context.Context) {
	c.waiters.prepared = true
	go c.waiters.AnswerChecks(ctx, c.Client.Producer(client.ProducerOptions{})) //nolint:errcheck // it ends with ctx
}

// wait puts messages of all kinds in turn. They are due within a second or two.
func (ld *load) wait(ctx context.Context, c *group, p *client.Producer) {
	for i := 0; !ld.ended(ctx); i++ {
		c.waiters.Put(ctx, p, waiting.Kind(i%kinds), 20*time.Millisecond+rand.N(2*time.Second))
		backoff.Sleep(ctx, pace/2)
	}
}

func (c *group) readDelivered(ctx context.Context, id int) {
	for q := range int32(waiting.Queues) {
		for next := &c.waiters.next[q]; ; {
			req := &client.GetRequest{Topic: waiting.Topic, QueueId: q, QueueOffset: *next, MaxMessages: 1024}
			r := must.Get(c.message(id).Get(ctx, req))
			if len(r.GetMessages()) == 0 {
				break
			}
			for _, m := range r.GetMessages() {
				c.waiters.Saw(m)
			}
			*next = r.GetNextQueueOffset()
		}
	}
}

// pending says what a node with retention has yet to do before the history is checked.
func (c *group) pending(st *client.NodeStatus) string {
	w := st.GetWatermarks()
	switch {
	case !c.waiters.prepared:
		return ""
	case st.GetOpen() && !waiting.Drained(st):
		return "messages wait"
	case w.GetFirstOffset() == 0 || w.GetWrittenOffset()-w.GetFirstOffset() > c.logSize+logFile:
		return "retention has files to remove"
	}
	return ""
}

// retained returns the offset of a file from which on retention leaves a log with this end alone.
func (c *group) retained(end int64) int64 {
	if c.logSize == 0 {
		return 0
	}
	return max(0, end-c.logSize+3*logFile) / logFile * logFile
}

// checkWaiters reads one node: the others have the same bytes.
func (h *history) checkWaiters(ctx context.Context, c *group) {
	if c.logSize == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, healTime)
	defer cancel()
	c.readDelivered(ctx, 0)
	h.bad.AddFindings(c.waiters.Judge(nil).Findings)
}
