package delivery

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

const (
	// A sender that has lost its stream is waited for as long as the check interval, within these bounds. The upper one
	// is the time in which a client gives up the connection to a frozen master.
	minGrace, maxGrace = 2 * time.Second, 15 * time.Second
	// senderTries is how often the first check is offered to a sender that does not take it, before others are asked.
	// With the default interval that takes a minute.
	senderTries = 7
	// maxRegistered bounds the producers of one stream and their groups, together.
	maxRegistered = 1 << 20
)

// producer is a live producer as one stream has registered it. It is immutable.
type producer struct {
	id           string
	groups       []string
	possible     []string // see Checker.PossibleGroups; none of them is among groups
	marksAnswers bool     // see Checker.MarksAnswers
	stream       *stream
	number       int64 // grows with each registration
}

// producers knows who can be asked about open transactions.
type producers struct {
	grace time.Duration

	mu              sync.Mutex
	numbered        int64
	byID            producerIndex // a producer that has moved is in two streams until the old one ends
	byGroup         producerIndex
	byPossibleGroup producerIndex
	leftAt          map[string]time.Time // when each producer has left, for at least the grace
	pruned          time.Time
	epoch           store.Writer
	began           time.Time // when the first stream of that epoch was opened
}

// producerIndex has producers by a name, in the order of their numbers.
type producerIndex map[string][]*producer

func (l producerIndex) remove(name string, p *producer) {
	if i, found := search(l[name], p.number); found {
		l[name] = slices.Delete(l[name], i, i+1)
	}
	if len(l[name]) == 0 {
		delete(l, name)
	}
}

func search(list []*producer, number int64) (int, bool) {
	return slices.BinarySearchFunc(list, number, func(p *producer, n int64) int { return cmp.Compare(p.number, n) })
}

func newProducers(checkInterval time.Duration) *producers {
	return &producers{
		grace: min(max(checkInterval, minGrace), maxGrace), byID: producerIndex{}, byGroup: producerIndex{},
		byPossibleGroup: producerIndex{}, leftAt: map[string]time.Time{},
	}
}

// open returns a stream without producers, for a master in that epoch.
func (ps *producers) open(epoch store.Writer, group string) *stream {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.epoch != epoch {
		ps.epoch, ps.began = epoch, time.Now()
	}
	return &stream{checks: make(chan *Check), group: group, producers: map[string]*producer{}}
}

// close removes the producers of a stream, which takes no more.
func (ps *producers) close(st *stream) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for id := range st.producers {
		ps.drop(st, id)
	}
	st.producers = nil
}

// add registers a producer, in place of the one that the stream has with this id.
func (ps *producers) add(st *stream, c Checker) error {
	id, groups := c.ID, slices.Sorted(slices.Values(c.Groups))
	possible := slices.DeleteFunc(slices.Clone(c.PossibleGroups), func(group string) bool {
		_, certain := slices.BinarySearch(groups, group)
		return certain
	})
	size := 1 + len(groups) + len(possible)
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.drop(st, id)
	switch {
	case st.producers == nil:
		return nil
	case st.registered+size > maxRegistered:
		return errdefs.Invalid("live", "the stream has more than %d producers and groups", maxRegistered).
			WithRemedy("spread the producers over more streams")
	}
	ps.numbered++
	p := &producer{
		id: id, groups: groups, possible: possible, marksAnswers: c.MarksAnswers, stream: st, number: ps.numbered,
	}
	st.producers[id], st.registered = p, st.registered+size
	if id != "" {
		ps.byID[id] = append(ps.byID[id], p)
	}
	for _, group := range groups {
		ps.byGroup[group] = append(ps.byGroup[group], p)
	}
	for _, group := range possible {
		ps.byPossibleGroup[group] = append(ps.byPossibleGroup[group], p)
	}
	return nil
}

func (ps *producers) remove(st *stream, id string) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.drop(st, id)
}

func (ps *producers) drop(st *stream, id string) {
	p, now := st.producers[id], time.Now()
	if p == nil {
		return
	}
	delete(st.producers, id)
	st.registered -= 1 + len(p.groups) + len(p.possible)
	ps.byID.remove(id, p)
	for _, group := range p.groups {
		ps.byGroup.remove(group, p)
	}
	for _, group := range p.possible {
		ps.byPossibleGroup.remove(group, p)
	}
	ps.leftAt[id] = now
	if now.Sub(ps.pruned) > ps.grace {
		maps.DeleteFunc(ps.leftAt, func(_ string, at time.Time) bool { return now.Sub(at) > ps.grace })
		ps.pruned = now
	}
}

// named returns the registrations of a producer that take checks of the group and the topic.
func (ps *producers) named(id, group, topic string) []*producer {
	return slices.DeleteFunc(slices.Clone(filterByTopic(ps.byID[id], topic)),
		func(p *producer) bool { return p.stream.group != "" && p.stream.group != group })
}

// filterByTopic returns the producers that take checks of the topic: the list itself if all do.
func filterByTopic(list []*producer, topic string) []*producer {
	barred := func(p *producer) bool { return p.stream.takes != nil && !p.stream.takes(topic) }
	if !slices.ContainsFunc(list, barred) {
		return list
	}
	return slices.DeleteFunc(slices.Clone(list), barred)
}

// expects reports whether the sender of a message is absent, but may be about to connect: it has just left, or it put
// the message before this node became master a moment ago. Another producer might roll its transaction back.
func (ps *producers) expects(sender, group, topic string, stored, now time.Time) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if sender == "" || len(ps.named(sender, group, topic)) > 0 {
		return false
	}
	return now.Sub(ps.leftAt[sender]) < ps.grace || stored.Before(ps.began) && now.Sub(ps.began) < ps.grace
}

// next returns whom to ask about a transaction. The first check goes to its sender, and each further one to the
// producer of its group after the one that was asked last. It returns nil if there is none.
func (ps *producers) next(sender, group, topic string, it waiting.Item) *producer {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	senders, members := ps.named(sender, group, topic), filterByTopic(ps.byGroup[group], topic)
	switch {
	case len(senders)+len(members) == 0:
		return nil
	case it.Retry.LastProducer == 0 && len(senders) > 0:
		return senders[len(senders)-1] // its newest stream
	case it.Retry.LastProducer == 0:
		return members[it.QueueOffset%int64(len(members))] // spreads the load
	case len(senders) > 0 && it.Retry.Checks == 0 && it.Retry.Failures < senderTries:
		members = nil
	case len(senders) > 0 && slices.ContainsFunc(members, rollbackIsFinal):
		members = slices.DeleteFunc(slices.Clone(members), rollbackIsFinal)
	}
	return after(it.Retry.LastProducer, senders, members) // a gRPC client may be a sender without being in the group
}

// nextPossible returns a producer that may have no checker, if it is the turn of such a producer; else nil. They get
// every second check after the first, or all while no other producer can be asked.
func (ps *producers) nextPossible(sender, group, topic string, it waiting.Item, alone bool) *producer {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	list, r := filterByTopic(ps.byPossibleGroup[group], topic), it.Retry
	if len(list) == 0 || !alone && (r.Checks == 0 || (r.Checks+r.Uncounted+r.Failures)%2 == 0) {
		return nil
	}
	if list = slices.DeleteFunc(slices.Clone(list), func(p *producer) bool { return p.id == sender }); len(list) == 0 {
		return nil
	}
	turn := r.Uncounted + r.Failures
	if !alone { // a check that reaches another producer resets Failures, which must not bring the same turn again
		turn = (r.Checks + turn) / 2
	}
	return list[(it.QueueOffset+int64(turn))%int64(len(list))]
}

// rollbackIsFinal reports whether a producer's rollback is final, so that the sender's commit would be refused.
func rollbackIsFinal(p *producer) bool { return !p.marksAnswers }

// after returns the producer with the next higher number in any of the lists, or else the one with the lowest.
func after(number int64, lists ...[]*producer) *producer {
	var higher, lowest []*producer
	for _, list := range lists {
		if i, _ := search(list, number+1); i < len(list) {
			higher = append(higher, list[i])
		} else if len(list) > 0 {
			lowest = append(lowest, list[0])
		}
	}
	if len(higher) == 0 {
		higher = lowest
	}
	return slices.MinFunc(higher, func(a, b *producer) int { return cmp.Compare(a.number, b.number) })
}
