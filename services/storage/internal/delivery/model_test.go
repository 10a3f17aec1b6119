package delivery

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// fate is what the model knows of a transaction.
type fate int

const (
	isOpen fate = iota
	isProvisional
	isRolledBack
	isDelivered
	isDuplicate
)

// transaction is a confirmed half message. Its born time is its own, and so names it in the log.
type transaction struct {
	message  store.Message
	result   store.Result
	identity string
	fate     fate
}

// moment is the state of the model when the log ended at an offset.
type moment struct {
	end          int64
	transactions []transaction
}

// play runs random steps against a rig and against the model, which is a list of transactions.
type play struct {
	*rig
	rand         *rand.Rand
	born         int64
	transactions []transaction
	history      []moment
	seen         map[string]int // how often each case has come up
}

// TestTransactionsAgreeWithAPlainModel compares each answer, and after each step all deliveries.
func TestTransactionsAgreeWithAPlainModel(t *testing.T) {
	testmark.Heavy(t)
	seeds, seen := uint64(400), map[string]int{}
	if testing.Short() {
		seeds = 20
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &play{rig: newRig(t), rand: rand.New(rand.NewPCG(seed, 0)), history: []moment{{}}, seen: seen}
				for range 150 {
					p.step()
					p.verify()
				}
			})
		})
	}
	for _, name := range []string{
		"late commit", "duplicate", "duplicate after the window has passed", "refused commit", "given up", "shared try",
		"try after a rollback", "truncation within a commit", "moved", "early rollback",
	} {
		if seen[name] == 0 {
			t.Errorf("no seed has played this case: %s", name)
		}
	}
}

func (p *play) step() {
	before := p.log.End()
	switch n := p.rand.IntN(100); {
	case n < 30 || len(p.transactions) == 0:
		p.begin()
	case n < 35:
		p.tryAgain()
	case n < 72:
		i, commit := p.pick(), p.rand.IntN(2) == 0
		p.end(i, commit, p.rand.IntN(2) == 0)
		p.noteBoundaries(i, before)
	case n < 76:
		p.commitTogether()
	case n < 88:
		p.letTimePass()
	case n < 91:
		p.must(p.service.Move(p.t.Context(), p.rand.Int64N(before+1), 1<<30))
		if p.log.End() > before {
			p.seen["moved"]++
		}
	case n < 96:
		p.restart()
	default:
		p.goBack()
	}
	synctest.Wait()
	p.history = append(p.history, moment{p.log.End(), slices.Clone(p.transactions)})
}

// pick prefers the newest transactions.
func (p *play) pick() int {
	n := len(p.transactions)
	return n - 1 - p.rand.IntN(min(n, []int{2, 8, n}[p.rand.IntN(3)]))
}

// begin puts a half message with one of a few keys and any body, or with one of a few ids and bodies.
func (p *play) begin() {
	p.born++
	m := store.Message{
		Topic: []string{plainTopic, windowTopic, windowTopic}[p.rand.IntN(3)], BornTimestamp: p.born, PutID: uint64(p.born),
		Body: fmt.Append(nil, p.rand.IntN(2)),
	}
	set := func(name, value string) { m.Properties = record.AppendProperty(m.Properties, name, value) }
	set(record.PropertyTransactionMessage, "true")
	set("PGROUP", rigGroup)
	id := fmt.Sprint(p.rand.IntN(2))
	identity := fmt.Sprintf("id %s, body %s", id, m.Body)
	set(record.PropertyUniqueKey, id)
	if p.rand.IntN(2) == 0 {
		identity = fmt.Sprint("key ", p.rand.IntN(2))
		set(rocketmq.PropertyDedupKey, identity)
	}
	result := p.put(&m)
	if result.Duplicate || result.Status != store.PutOK {
		p.t.Fatalf("a new half message gets %+v", result)
	}
	p.transactions = append(p.transactions, transaction{message: m, result: result, identity: identity})
}

// tryAgain repeats the newest put, as Tandem does when its answer is lost.
func (p *play) tryAgain() {
	tx := p.transactions[len(p.transactions)-1]
	age := time.Now().UnixMilli() - tx.result.StoreTimestamp
	if age > time.Minute.Milliseconds() || tx.message.FirstTry != 0 {
		return
	}
	p.born++
	tx.message.FirstTry, tx.message.Age, tx.message.BornTimestamp = tx.result.StoreTimestamp, age, p.born
	result := p.put(&tx.message)
	switch withdrawn := tx.fate == isProvisional || tx.fate == isRolledBack; {
	case withdrawn && !result.Duplicate:
		p.seen["try after a rollback"]++
		p.transactions = append(p.transactions, transaction{message: tx.message, result: result, identity: tx.identity})
	case !withdrawn && result.Duplicate && result.Ticket.Handle() == tx.result.Ticket.Handle():
		p.seen["shared try"]++
	default:
		p.t.Fatalf("a try of %+v gets %+v", tx, result)
	}
}

// call ends a transaction by its id or by its offset, and returns the reason of the error.
func (p *play) call(tx transaction, commit, checked, byOffset bool) string {
	e := Ending{Group: rigGroup, Commit: commit, Checked: checked, May: func(string) error { return nil }}
	if byOffset {
		e.Offset, e.MessageID = &tx.result.Offset, tx.result.MessageID
	} else {
		ticket := *tx.result.Ticket
		if ticket.Answer = checked && !commit; ticket.Answer { // its id says the same
			e.Checked = false
		}
		e.ID = ticket.Handle()
	}
	if _, err := p.service.End(p.t.Context(), e); err != nil {
		return errdefs.ReasonOf(err)
	}
	return ""
}

func (p *play) end(i int, commit, checked bool) {
	got := p.call(p.transactions[i], commit, checked, p.rand.IntN(2) == 0)
	if want := p.apply(i, commit, checked); got != want {
		p.t.Fatalf("commit %v, checked %v: %q, want %q for %+v", commit, checked, got, want, p.transactions[i])
	}
}

// apply is the model of an outcome.
func (p *play) apply(i int, commit, checked bool) (reason string) {
	tx := &p.transactions[i]
	switch {
	case checked && (commit && tx.fate == isRolledBack || !commit && tx.fate >= isDelivered):
	case commit && tx.fate == isRolledBack:
		p.seen["refused commit"]++
		return "TRANSACTION_ENDED"
	case !commit && tx.fate >= isDelivered:
		return "TRANSACTION_ENDED"
	case commit && tx.fate <= isProvisional:
		if tx.fate == isProvisional {
			p.seen["late commit"]++
		}
		tx.fate = isDelivered
		if p.hasDeliveredTwin(i) {
			tx.fate = isDuplicate
			p.seen["duplicate"]++
			if time.Since(time.UnixMilli(tx.result.StoreTimestamp)) > 2*rigWindow {
				p.seen["duplicate after the window has passed"]++
			}
		}
	case !commit && tx.fate == isOpen && checked && time.Since(time.UnixMilli(tx.result.StoreTimestamp)) < rigBelieved:
		p.seen["early rollback"]++
	case !commit && tx.fate == isOpen && checked:
		tx.fate = isProvisional
	case !commit && !checked:
		tx.fate = isRolledBack
	}
	return ""
}

func (p *play) hasDeliveredTwin(i int) bool {
	tx := p.transactions[i]
	for j, other := range p.transactions {
		apart := time.Duration(tx.result.StoreTimestamp-other.result.StoreTimestamp) * time.Millisecond
		if j != i && other.fate == isDelivered && other.identity == tx.identity && apart.Abs() <= rigWindow &&
			tx.message.Topic == windowTopic && other.message.Topic == windowTopic {
			return true
		}
	}
	return false
}

// noteBoundaries lets a truncation fall between the records that one outcome has written.
func (p *play) noteBoundaries(i int, from int64) {
	p.records(from, func(v *record.View) {
		m := moment{v.PhysicalOffset + int64(v.Size), slices.Clone(p.transactions)}
		if string(v.Topic) == rocketmq.TopicTransactionHalf {
			m.transactions[i].fate = isOpen
		}
		if m.end < p.log.End() {
			p.history = append(p.history, m)
		}
	})
}

// commitTogether commits some transactions at the same moment, each twice. The log says which came first.
func (p *play) commitTogether() {
	from, chosen := p.log.End(), []int{p.pick(), p.pick(), p.pick()}
	got := make([]string, 2*len(chosen))
	var wg sync.WaitGroup
	for n := range got {
		wg.Go(func() { got[n] = p.call(p.transactions[chosen[n/2]], true, false, n%2 == 0) })
	}
	wg.Wait()
	for _, i := range p.inTopics(from, plainTopic, windowTopic) {
		p.apply(i, true, false)
	}
	for n, reason := range got {
		if want := p.apply(chosen[n/2], true, false); reason != want {
			p.t.Fatalf("%q, want %q for %+v", reason, want, p.transactions[chosen[n/2]])
		}
	}
}

// letTimePass waits, in a third of the cases with a producer that takes the checks and answers none.
func (p *play) letTimePass() {
	from := p.log.End()
	ctx, leave := context.WithCancel(p.t.Context())
	var wg sync.WaitGroup
	asked := p.rand.IntN(3) == 0
	if asked {
		wg.Go(func() {
			_ = p.service.Serve(ctx, Checker{Groups: []string{rigGroup}}, nil, func(*Check) error { return nil })
		})
	}
	<-time.After([]time.Duration{time.Millisecond, time.Second, rigWindow / 2, rigWindow, 7 * rigWindow}[p.rand.IntN(5)])
	leave()
	wg.Wait()
	if asked { // a give-up that is still to come would fall into another step
		<-time.After(p.service.o.CheckInterval + 2*time.Second)
	}
	synctest.Wait()
	p.noteGiveUps(from)
}

func (p *play) noteGiveUps(from int64) {
	for _, i := range p.inTopics(from, rocketmq.TopicTransactionCheckMax) {
		if p.transactions[i].fate != isOpen {
			p.t.Fatalf("%+v is given up", p.transactions[i])
		}
		p.transactions[i].fate = isProvisional
		p.seen["given up"]++
	}
}

// restart stops the node or kills it, and may take its index away.
func (p *play) restart() {
	killed := p.fs.CrashClone(memfs.All)
	p.stop()
	if p.rand.IntN(2) == 0 {
		p.fs = killed
	}
	if p.rand.IntN(3) == 0 {
		p.must(p.fs.RemoveAll(filepath.Join(rigRoot, waiting.Dir)))
	}
	p.start()
}

// goBack truncates the log at one of the last moments.
func (p *play) goBack() {
	i := max(len(p.history)-1-p.rand.IntN(6), 0)
	back := p.history[i]
	if p.endsWithinAnOutcome(back.end) {
		p.seen["truncation within a commit"]++
	}
	p.history, p.transactions = p.history[:i+1], slices.Clone(back.transactions)
	p.truncate(back.end)
}

// endsWithinAnOutcome reports whether the last record before an offset is a commit record, whose op record follows.
func (p *play) endsWithinAnOutcome(end int64) (within bool) {
	p.records(0, func(v *record.View) {
		if v.PhysicalOffset+int64(v.Size) == end {
			within = record.Transaction(v.SysFlag) == record.TransactionCommit
		}
	})
	return within
}

// inTopics returns the transactions whose messages the log has in these topics, from an offset on and in its order.
func (p *play) inTopics(from int64, names ...string) (found []int) {
	p.records(from, func(v *record.View) {
		if !slices.Contains(names, string(v.Topic)) {
			return
		}
		i := slices.IndexFunc(p.transactions, func(tx transaction) bool { return tx.message.BornTimestamp == v.BornTimestamp })
		if i < 0 || !slices.Equal(v.Body, p.transactions[i].message.Body) {
			p.t.Fatalf("the record at %d has the body %q, and is of the transaction %d", v.PhysicalOffset, v.Body, i)
		}
		found = append(found, i)
	})
	return found
}

// verify demands that the log has delivered what the model has, each once, and that as many transactions are open.
func (p *play) verify() {
	var want []int
	open := int64(0)
	for i, tx := range p.transactions {
		switch tx.fate {
		case isDelivered:
			want = append(want, i)
		case isOpen:
			open++
		default:
		}
	}
	got := p.inTopics(0, plainTopic, windowTopic)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		p.t.Fatalf("delivered %v, want %v", got, want)
	}
	if p.log.End() == 0 { // no index is read then
		return
	}
	term, err := p.service.currentTerm(p.t.Context())
	p.must(err)
	p.must(p.service.catchUp(p.t.Context(), term))
	if counted := p.service.Status().Halves; counted != open {
		p.t.Fatalf("%d transactions are open, want %d", counted, open)
	}
}
