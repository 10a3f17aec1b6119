package judge

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// History is what has happened in a run. Its methods note the present time, and may be called concurrently.
type History struct {
	began time.Time

	mu        sync.Mutex // guards the following
	messages  []*message // in the order of their sends
	byID      map[string]*message
	byKey     map[orderingKey][]*message
	delivered int
	handouts  []*Delivery         // in the order of their arrival
	absences  map[string][]period // by topic
	misses    map[string][]period // by topic
	risks     map[string][]period // by broker group
	// outdated has the times whose acknowledgements an old copy of a node lacks.
	outdated []brokerPeriod
	// outdatedMasters has the times whose changes of tables an old copy of a master lacks.
	outdatedMasters []brokerPeriod
	failedSends     map[string][]time.Time // by topic
	resets          []Reset
	allowances      []Allowance
	audiences       []*Audience
	members         []*LiteMember
	states          map[string][]State // by broker group
	changes         map[Entry]change

	logs         map[string]*logs // by broker group
	splits       []period
	restores     int
	restoreSkips []restoreSkip
	lackedTopics []lackedTopic
	deleted      map[string]int // objects, by their kinds

	cases cases
}

// New begins a history.
func New() *History {
	return &History{
		cases: newCases(), byKey: map[orderingKey][]*message{},
		began: time.Now(), byID: map[string]*message{}, states: map[string][]State{}, changes: map[Entry]change{},
		logs: map[string]*logs{}, deleted: map[string]int{}, absences: map[string][]period{},
		misses: map[string][]period{}, risks: map[string][]period{}, failedSends: map[string][]time.Time{},
	}
}

// Message is what a producer sends. Each topic has one consumer group, and each key one producer.
type Message struct {
	ID, Topic string
	// Key is the ordering key; empty: it has none.
	Key string
	// Lite says that Key names a lite topic. With an Expiry, that expires after so long without a message.
	Lite   bool
	Expiry time.Duration
	// Unattended says that its lite topic may have no subscriber.
	Unattended bool
	// Prioritized says that the message has a Priority, of which a larger one is more urgent.
	Prioritized bool
	Priority    int
	// Attempts is how often its group has to try it before it may become a dead letter. 0 stands for 1.
	Attempts int
	// Due is the time of a delayed message.
	Due time.Time
	// Transactional messages wait for a commit.
	Transactional bool
	// Once says that the topic has a window for repeats.
	Once bool
	// Unwanted says that the filter of the topic's group rejects the message.
	Unwanted bool
	// Release is the first release of the group's members whose filter accepts the message; 0: all do.
	Release int
}

type message struct {
	Message
	sent, confirmed time.Time
	tries           int
	decided, commit bool
	handouts        []*Delivery
	deliveries      []*Delivery // those that have reached a listener
	records         []*seenRecord
	isFirst         bool // it has had the offset 0 of its lite topic
}

type period struct{ from, to time.Time }

func (p period) meets(other period) bool { return !p.to.Before(other.from) && !p.from.After(other.to) }

func (p period) meetsAny(others []period) bool { return slices.ContainsFunc(others, p.meets) }

func (p period) within(other period) bool { return !p.from.Before(other.from) && !p.to.After(other.to) }

func earlierOf(times ...time.Time) time.Time { return slices.MinFunc(times, time.Time.Compare) }

func laterOf(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

func (h *History) lock() (unlock func()) {
	h.mu.Lock()
	return h.mu.Unlock
}

// clock writes a time as the timeline does.
func (h *History) clock(t time.Time) string { return fmt.Sprintf("%.3f", t.Sub(h.began).Seconds()) }

// Try notes that a producer is about to send a message, for the first time or again.
func (h *History) Try(m Message) {
	defer h.lock()()
	if h.byID[m.ID] == nil {
		h.byID[m.ID] = &message{Message: m, sent: time.Now()}
		h.messages = append(h.messages, h.byID[m.ID])
		key := orderingKey{m.Topic, m.Key}
		h.byKey[key] = append(h.byKey[key], h.byID[m.ID])
	}
	h.byID[m.ID].tries++
}

// Confirm notes that a send was answered with OK.
func (h *History) Confirm(id string) {
	defer h.lock()()
	h.byID[id].confirmed = time.Now()
}

// Decide notes the outcome of a producer's local transaction.
func (h *History) Decide(id string, commit bool) {
	defer h.lock()()
	h.byID[id].decided, h.byID[id].commit = true, commit
}

// Outcome returns what Decide has noted.
func (h *History) Outcome(id string) (commit, decided bool) {
	defer h.lock()()
	return h.byID[id].commit, h.byID[id].decided
}

// Confirmed returns the number of confirmed messages.
func (h *History) Confirmed() (n int) {
	defer h.lock()()
	for _, m := range h.messages {
		if !m.confirmed.IsZero() {
			n++
		}
	}
	return n
}

// Exercised counts what a run has given the checks of lite topics, priorities and the archive to judge.
type Exercised struct {
	// LiteDeliveries have reached a listener, also in a wildcard group.
	LiteDeliveries int
	// LiteExpiries are those after which a member has seen the lite topic begin again.
	LiteExpiries       int
	PriorityDeliveries int
	Restores           int
	// DeletedObjects have left the bucket by expiry, and DeletedPacks are among them.
	DeletedObjects, DeletedPacks int
}

// Exercised returns the counts so far.
func (h *History) Exercised() (e Exercised) {
	defer h.lock()()
	e.Restores, e.DeletedPacks = h.restores, h.deleted["pack"]
	for _, n := range h.deleted {
		e.DeletedObjects += n
	}
	begun := map[[2]string]bool{} // by topic and lite topic
	for _, m := range h.messages {
		if m.Lite {
			e.LiteDeliveries += len(m.deliveries)
		}
		if m.Prioritized {
			e.PriorityDeliveries += len(m.deliveries)
		}
		if key := [2]string{m.Topic, m.Key}; m.isFirst {
			if begun[key] {
				e.LiteExpiries++
			}
			begun[key] = true
		}
	}
	return e
}
