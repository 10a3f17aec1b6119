package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/harness"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// In the scene faults, both Java clients also play transactions of these kinds (Transactions.java), in a topic with a
// window and in one without:
//
//	slow       the local transaction outlasts the first check, whose checker finds no row; then the sender commits
//	again      a rollback, and then the same message object with a commit
//	corrected  a rollback of a body of the kind "wrong", and then a commit of another body with the same DEDUP_KEY
//	twice      a message with a DEDUP_KEY is sent and committed two times
//	sick       the sender gives no outcome, and its checker throws; the other instance commits
//	unsure     the same with a checker that does not know
//	gone       the sender gives no outcome, and shuts down
//
// Their events in the history are:
//
//	committed  the half message is confirmed, and the local transaction has written its row
//	confirmed  the sender's commit is confirmed, which a classic client never learns
//	denied     a checker has found no row, and answers with a rollback
//	finished   the sender has done all that it will do

// transactionEvery is the time between two transactions of a client in a topic.
const transactionEvery = 700 * time.Millisecond

var (
	transactionClients = []string{"java", "classic"}
	// transactionKinds take turns. Their number is odd, so that each kind comes to both instances of a client.
	transactionKinds = strings.Fields("slow again sick corrected slow unsure twice again slow corrected gone")
)

// transaction is what the history says of one.
type transaction struct {
	committed                   time.Time // the last time; zero: never
	confirmed, denied, finished bool
}

func (t *transaction) add(what string, at time.Time) {
	switch what {
	case "committed":
		t.committed = at
	case "confirmed":
		t.confirmed = true
	case "denied":
		t.denied = true
	case "finished":
		t.finished = true
	}
}

// owed reports whether the message must be delivered. Only a commit that a fault may have lost, after a checker's
// rollback, need not be. If the fault has delayed that rollback beyond the first interval of checks, no producer is
// asked again, on RocketMQ either.
func (t *transaction) owed(faults harness.Spans) bool {
	return !t.committed.IsZero() && (t.confirmed || !t.denied || !faults.Near(t.committed, time.Second, time.Second))
}

// commits are the messages in the two topics of the transactions.
type commits struct {
	copies     map[message]int
	last       map[string]stored // by identity, in the topic with a window
	repeated   []string          // an identity in that topic
	rolledBack []string
}

// add notes the next message of a queue that begins at an offset.
func (c *commits) add(m *client.Message, at stored, begins map[place]int64) {
	id, properties := identify(m.GetBody()), m.GetProperties()
	if strings.Contains(string(m.GetBody()), " wrong ") {
		c.rolledBack = append(c.rolledBack, fmt.Sprint(id, " at ", at))
		return
	}
	c.copies[id]++
	if at.topic != windowTopic {
		return
	}
	identity := properties[rocketmq.PropertyDedupKey]
	if identity == "" { // the classic client adds the second property to a message object after its first send
		identity = properties[record.PropertyUniqueKey] + properties["__transactionId__"]
	}
	// A window forgets what retention has removed.
	if first, again := c.last[identity]; again && first.offset >= begins[first.place] {
		c.repeated = append(c.repeated, fmt.Sprintf("%v with the identity %s at %v and %v", id, identity, first, at))
	}
	c.last[identity] = at
}

// orderTransactions has each Java client begin one in each topic.
func (l *load) orderTransactions(context.Context) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.clients {
		if l.paused || !slices.Contains(transactionClients, p.name) {
			continue
		}
		for _, topic := range windowAndPlain {
			stream := topic + "-" + p.name
			kind := transactionKinds[l.numbers[stream]%len(transactionKinds)]
			_, _ = fmt.Fprintln(p.input, l.next(stream, kind, 0, "")) // a client that has ended is noticed by run.await
		}
	}
}

// awaitTransaction waits until the classic instance that has the slow transactions reaches the master again.
func (r *run) awaitTransaction(ctx context.Context) {
	const event = "classic committed a"
	had := r.history.counts[event]
	r.await(ctx, "the next event "+event, func() bool { return r.history.counts[event] > had })
}

// eachTransaction calls f with each one that was ordered from a client in a topic.
func (r *run) eachTransaction(topic, client string, f func(m message, kind string, t transaction)) {
	stream := topic + "-" + client
	r.load.mu.Lock()
	last := r.load.numbers[stream]
	r.load.mu.Unlock()
	for number := 1; number <= last; number++ {
		m := message{stream, number}
		f(m, r.load.kind(m), r.history.transactions[m])
	}
}

// unfinishedTransactions returns those whose senders are still at work, and those that are owed and not delivered.
func (r *run) unfinishedTransactions() (all []string) {
	for _, topic := range windowAndPlain {
		for _, name := range transactionClients {
			r.eachTransaction(topic, name, func(m message, kind string, t transaction) {
				if !t.finished || t.owed(r.faults) && r.facts.commits.copies[m] == 0 {
					all = append(all, fmt.Sprintf("the transaction %v (%s): committed at %s, confirmed %v, denied %v",
						m, kind, t.committed.Format("15:04:05.0"), t.confirmed, t.denied))
				}
			})
		}
	}
	return all
}

// judgeTransactions adds what the audits have not shown: they have waited for all that is owed.
func (r *run) judgeTransactions() {
	c := &r.facts.commits
	for _, topic := range windowAndPlain {
		for _, name := range transactionClients {
			delivered, lost := map[string]int{}, 0
			r.eachTransaction(topic, name, func(m message, kind string, t transaction) {
				switch {
				case c.copies[m] == 0 && !t.committed.IsZero():
					lost++
				case c.copies[m] > 0 && (kind != "slow" || t.denied):
					delivered[kind]++
				}
			})
			counts := []int{
				delivered["slow"], delivered["again"] + delivered["corrected"], delivered["twice"],
				delivered["sick"] + delivered["unsure"] + delivered["gone"],
			}
			what := fmt.Sprintf("faults: transactions of %s in %s: ", name, topic)
			r.Check(what+"slow, retried, twice, left to others", counts, "some of each", slices.Min(counts) > 0)
			r.Note(what+"denied, and the commit lost in a fault", "%d", lost)
		}
	}
	r.None("faults: transactions that were rolled back and are delivered", c.rolledBack)
	r.None("faults: transactions that are delivered twice within a window", c.repeated)
}
