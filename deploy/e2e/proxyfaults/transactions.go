package proxyfaults

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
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
// judge.LocalTransaction describes their events in the history.

// transactionEvery is the time between two transactions of a client in a topic.
const transactionEvery = 700 * time.Millisecond

var (
	transactionClients = []string{"java", "classic"}
	// transactionKinds take turns. Their number is odd, so that each kind comes to both instances of a client.
	transactionKinds = strings.Fields("slow again sick corrected slow unsure twice again slow corrected gone")
)

// commits are the messages in the two topics of the transactions.
type commits struct {
	copies     map[message]int
	last       map[string]judge.QueueCopy // by identity, in the topic with a window
	repeated   []judge.Finding            // an identity in that topic
	rolledBack []judge.Finding
}

func newCommits() commits {
	return commits{copies: map[message]int{}, last: map[string]judge.QueueCopy{}}
}

// add notes the next message of a queue that begins at an offset.
func (c *commits) add(m *client.Message, at judge.QueueCopy, begins map[place]int64) {
	id, properties := steady.Identify(m.GetBody()), m.GetProperties()
	if strings.Contains(string(m.GetBody()), " wrong ") {
		fate := judge.Fate{Promise: judge.Withdrawn, Copies: 1}
		c.rolledBack = append(c.rolledBack, fate.Judge("%v at %v", id, at)...)
		return
	}
	c.copies[id]++
	if at.Queue.Topic != windowTopic {
		return
	}
	identity := properties[rocketmq.PropertyDedupKey]
	if identity == "" { // the classic client adds the second property to a message object after its first send
		identity = properties[record.PropertyUniqueKey] + properties["__transactionId__"]
	}
	// A window forgets what retention has removed.
	if first, again := c.last[identity]; again && first.Offset >= begins[first.Queue] {
		found := judge.Fate{Copies: 2}.Judge("%v with the identity %s at %v and %v", id, identity, first, at)
		c.repeated = append(c.repeated, found...)
	}
	c.last[identity] = at
}

// orderTransactions has each Java client begin one in each topic.
func (l *load) orderTransactions(context.Context) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.Clients {
		if l.paused || !slices.Contains(transactionClients, p.Name) {
			continue
		}
		for _, topic := range windowAndPlain {
			stream := topic + "-" + p.Name
			kind := transactionKinds[l.numbers[stream]%len(transactionKinds)]
			p.Send(l.next(stream, kind, 0, 0))
		}
	}
}

// awaitTransaction waits until the classic instance that has the slow transactions reaches the master again.
func (r *run) awaitTransaction(ctx context.Context) {
	committed := func() int { return r.history.CountOf("classic", "committed", "a") }
	had := committed()
	r.await(ctx, "the next transaction of the classic client", func() bool { return committed() > had })
}

// eachTransaction calls f with each one that was ordered from a client in a topic.
func (r *run) eachTransaction(topic, client string, f func(m message, kind string, t judge.LocalTransaction)) {
	stream := topic + "-" + client
	r.load.mu.Lock()
	last := r.load.numbers[stream]
	r.load.mu.Unlock()
	for number := 1; number <= last; number++ {
		m := judge.Nth(stream, number)
		f(m, r.load.kind(m), r.history.Transactions[m])
	}
}

// unfinishedTransactions returns those whose senders are still at work, and those that are owed and not delivered.
func (r *run) unfinishedTransactions() (all []string) {
	for _, topic := range windowAndPlain {
		for _, name := range transactionClients {
			r.eachTransaction(topic, name, func(m message, kind string, t judge.LocalTransaction) {
				if !t.Finished {
					all = append(all, fmt.Sprintf("the sender of the transaction %v (%s) is still at work", m, kind))
				}
				inFault := r.faults.Near(t.Committed, time.Second, time.Second)
				// commits.add has judged the repeats.
				fate := judge.Fate{Promise: t.Promise(inFault), Copies: min(r.commits.copies[m], 1)}
				all = append(all, judge.Texts(fate.Judge("the transaction %v (%s, %+v)", m, kind, t))...)
			})
		}
	}
	return all
}

// judgeTransactions adds what the audits have not shown: they have waited for all that is owed.
func (r *run) judgeTransactions() {
	c := &r.commits
	for _, topic := range windowAndPlain {
		for _, name := range transactionClients {
			delivered, lost := map[string]int{}, 0
			r.eachTransaction(topic, name, func(m message, kind string, t judge.LocalTransaction) {
				switch {
				case c.copies[m] == 0 && !t.Committed.IsZero():
					lost++
				case c.copies[m] > 0 && (kind != "slow" || t.Denied):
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
	r.None("faults: transactions that were rolled back and are delivered", judge.Texts(c.rolledBack))
	r.None("faults: transactions that are delivered twice within a window", judge.Texts(c.repeated))
}
