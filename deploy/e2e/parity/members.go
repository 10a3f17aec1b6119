package parity

import (
	"fmt"
	"slices"
)

// The steps that change a member's subscriptions.
const subscribe, unsubscribe = "subscribe", "unsubscribe"

// The attributes that make a group start a lite topic again.
const atTakeover, atUnsubscription = "lite.sub.reset.offset.exclusive", "lite.sub.reset.offset.unsubscribe"

// The offset options of a subscription.
const fromLast, fromMin, fromMax, fromOffset, fromTail, fromTime = "last", "min", "max", "offset", "tail", "time"

// change is the part of a step that subscribes to the step's lite topic, or unsubscribes from it.
type change struct {
	Member int    `json:"member"`
	Option string `json:"option,omitempty"`
	// Offset is where the option leads. The option "time" names the time just before the send to that offset.
	Offset int `json:"offset,omitempty"`
	Tail   int `json:"tail,omitempty"` // the argument of the option "tail"
	// OnlyPromised says that RocketMQ would not go to Offset, although its API promises that. See onRocket.
	OnlyPromised bool `json:"onlyPromised,omitempty"`
	// LoserIsBusy says that the member which loses the lite topic has a full cache meanwhile, and does not receive.
	LoserIsBusy bool `json:"loserIsBusy,omitempty"`
}

// onRocket returns the scenario as RocketMQ plays it. RocketMQ ignores a time, and counts a tail from the group's
// offset. Where that matters it is given the promised offset, so that it can still judge what Tandem delivers.
func (s scenario) onRocket() scenario {
	s.Steps = slices.Clone(s.Steps)
	for i, st := range s.Steps {
		if st.Change != nil && st.Change.OnlyPromised {
			absolute := *st.Change
			absolute.Option = fromOffset
			s.Steps[i].Change = &absolute
		}
	}
	return s
}

// liteProgress is the state of one lite topic when all that can be delivered has been acknowledged.
type liteProgress struct {
	name      string
	next, end int // the group's offset, and the number of messages
	holders   []int
}

// membersGenerator builds the steps of a lite group with several members. It follows the group's progress, so that the
// application knows what to wait for before each change. Otherwise a change would race with the deliveries.
type membersGenerator struct {
	*generator
	group     consumer
	finished  int
	takeovers int
}

// addLiteMembers makes a scenario in which the members of one lite group change their subscriptions between sends.
func (g *generator) addLiteMembers(model string) {
	c := consumer{Name: "c0", Kind: grpcLite, Topic: in, Batch: 32, Model: model, Members: oneOf(g, 2, 2, 3)}
	c.Retries = oneOf[int32](g, 0, 0, 1)
	if model == exclusive { // In a shared group, RocketMQ would not wake the remaining subscriber after a rewind.
		c.RewindsAt = oneOf(g, "", "", atTakeover, atUnsubscription)
	}
	g.Type, g.Consumers = lite, []consumer{c}
	m := membersGenerator{generator: g, group: c}
	user, other := &liteProgress{name: "user"}, &liteProgress{name: "other"}
	m.send(user, g.IntN(3))
	m.send(other, g.IntN(4))
	// In an exclusive group, a user leaves a busy member and returns. In a shared group, the first member leaves.
	for _, member := range []int{0, 1, 0} {
		m.toggle(user, member)
	}
	for range 3 + g.IntN(3) {
		m.toggle(oneOf(g, user, other), g.IntN(c.Members))
	}
}

// add appends a step, after which the subscribers of its lite topic finish all messages that wait there.
func (m *membersGenerator) add(st step, p *liteProgress) {
	if len(p.holders) > 0 {
		m.finished += p.end - p.next
		p.next = p.end
	}
	st.LiteTopic, st.Finished = p.name, m.finished
	m.Steps = append(m.Steps, st)
}

func (m *membersGenerator) send(p *liteProgress, count int) {
	for range count {
		st := m.newStep()
		st.Fails, st.WorkMs = 0, 0
		if p.end == 0 { // Each replay repeats the pause of a retry, so only first messages fail.
			st.Fails = int(m.group.Retries)
		}
		p.end++
		m.add(st, p)
	}
}

// toggle ends a member's subscription or begins one, and then sends messages that show who is served.
func (m *membersGenerator) toggle(p *liteProgress, member int) {
	st := step{Label: fmt.Sprint("m", len(m.Steps)), How: subscribe, Topic: in, Change: &change{Member: member}}
	if i := slices.Index(p.holders, member); i >= 0 {
		st.How, p.holders = unsubscribe, slices.Delete(p.holders, i, i+1)
		if m.group.RewindsAt == atUnsubscription {
			p.next = 0
		}
	} else {
		if m.group.Model == exclusive && len(p.holders) > 0 {
			m.takeovers++
			st.Change.LoserIsBusy, p.holders = m.takeovers == 1 || m.chance(20), nil
			if m.group.RewindsAt == atTakeover {
				p.next = 0
			}
		}
		m.chooseOption(st.Change, p)
		p.holders = append(p.holders, member)
	}
	m.add(st, p)
	m.send(p, 1+m.IntN(2))
}

// chooseOption gives most subscriptions an offset option, and moves the group's offset to where that leads.
func (m *membersGenerator) chooseOption(c *change, p *liteProgress) {
	c.Option = oneOf(m.generator, "", "", "", fromLast, fromMin, fromMax, fromOffset, fromTail, fromTime)
	switch c.Option {
	case fromMin:
		c.Offset = 0
	case fromMax:
		c.Offset = p.end
	case fromOffset:
		c.Offset = m.IntN(p.end + 1)
	case fromTail:
		c.Tail = m.IntN(4)
		c.Offset = max(0, p.end-c.Tail)
		c.OnlyPromised = c.Offset != max(0, p.next-c.Tail)
	case fromTime:
		c.Offset = m.IntN(p.end + 1)
		c.OnlyPromised = c.Offset != p.next
	default:
		c.Offset = p.next
	}
	p.next = c.Offset
}
