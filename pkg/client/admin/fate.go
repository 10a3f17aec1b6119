package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// State is where a message stands for a consumer group, in words.
type State string

// States.
const (
	// StateWaiting: it was not handed out yet. Consumers that commit offsets by themselves may be working on it.
	StateWaiting State = "waiting"
	// StateHeld: a member has it.
	StateHeld State = "in flight"
	// StatePostponed: it comes again at a set time.
	StatePostponed State = "retry later"
	// StateDue: the next member that asks gets it again.
	StateDue State = "due again"
	// StateMoving: it is being copied to the dead letters or the retry topic.
	StateMoving State = "being moved"
	// StateFinished: it was consumed, or the group has begun or was reset after it.
	StateFinished State = "finished"
	// StateFiltered: it is finished, and the group's present tag filter does not pass it.
	StateFiltered State = "filtered"
	// StateDead: it is a dead letter that was not resent.
	StateDead State = "dead letter"
	// StateResent: it was a dead letter and was resent, and the caller cannot read its copy.
	StateResent State = "resent"
)

// Progress is how far a consumer group has got with a message.
type Progress struct {
	State State `json:"state"`
	// Attempts counts deliveries. Failures are those that have ended, and count toward MaxAttempts (0: none known).
	Attempts    int32 `json:"attempts"`
	Failures    int32 `json:"failures"`
	MaxAttempts int32 `json:"maxAttempts,omitempty"`
	// Holder is the member that has it, or had it last.
	Holder string `json:"holder,omitempty"`
	// Next is when it is delivered again unless it is acknowledged; zero: unknown, or as soon as a member asks.
	Next time.Time `json:"nextDelivery,omitzero"`
	// Renewed says that the holder's heartbeats put Next off, up to the group's consume timeout.
	Renewed bool `json:"renewed,omitempty"`
}

// progressOf converts an answer that was given at a time. earlier are the attempts before it reached its queue.
func progressOf(p *configsyncv1.MessageProgress, earlier int32, at time.Time) Progress {
	states := [...]State{StateWaiting, StateWaiting, StateHeld, StatePostponed, StateDue, StateMoving, StateFinished}
	out := Progress{
		State: StateWaiting, Attempts: earlier + p.GetAttempts(), Failures: earlier + p.GetFailures(),
		MaxAttempts: p.GetMaxAttempts(), Holder: p.GetHolder(), Renewed: p.GetRenewed(),
	}
	if i := int(p.GetState()); i >= 0 && i < len(states) {
		out.State = states[i]
	}
	if d := p.GetDueIn().AsDuration(); d > 0 {
		out.Next = at.Add(d)
	}
	return out
}

// NextDelivery says in words when the message is delivered next; "" where it is not, or the time is unknown.
func (p Progress) NextDelivery(now time.Time) string {
	switch {
	case p.State == StateDue:
		return "at the next receive"
	case p.Next.IsZero() || p.State == StateMoving:
		return ""
	case p.Renewed:
		return "when its holder stops renewing it"
	}
	return "in " + human.Duration(p.Next.Sub(now))
}

// GroupState is where a message stands for one consumer group.
type GroupState struct {
	Group string `json:"group"`
	Progress
	// Resent says that the message was a dead letter before. The state then describes the resent copy.
	Resent bool `json:"resent,omitempty"`
}

// Words returns the state as it is shown.
func (s GroupState) Words() string {
	if s.Resent {
		return "resent, " + string(s.State)
	}
	return string(s.State)
}

// MessageStates returns the state of a message in each consumer group that has an offset in its topic, by group. It
// follows the message into retry topics and dead letters; without a key index it shows it as finished there. A message
// that still waits for its time or its transaction has none.
func (c *Cluster) MessageStates(ctx context.Context, m Message) ([]GroupState, error) {
	if _, waits := m.Destination(); waits {
		return nil, nil
	}
	if err := c.caller.CheckWatch(); err != nil {
		return nil, err
	}
	b, err := c.Broker(m.Broker)
	if err != nil {
		return nil, err
	}
	co, err := b.Coordinator()
	if err != nil {
		return nil, err
	}
	reader, err := c.readerOf(b)
	if err != nil {
		return nil, err
	}
	groups, err := progressInGroups(ctx, co, m)
	if err != nil {
		return nil, err
	}
	at := time.Now()
	copies := newCollector[Message](MessagePage{Max: maxRead}, true)
	err = finder{Search{ID: m.ID(), Max: maxRead}, b.Name, reader}.everywhere(ctx, func(found Message) {
		found.Message.Body = nil // Only the places of the copies matter, and their bodies may be large.
		copies.add(found)
	})
	if err != nil && errdefs.ReasonOf(err) != "KEY_INDEX_DISABLED" {
		return nil, err
	}
	var all []GroupState
	for _, g := range groups {
		s := GroupState{Group: g.GetGroup(), Progress: progressOf(g.GetProgress(), earlierAttempts(m), at)}
		if s.State == StateFinished {
			if last, ok := lastCopy(copies.entries, m, s.Group); ok {
				if s, err = stateOfCopy(ctx, co, last, s.Group); err != nil {
					return nil, fmt.Errorf("follow the message in group %s: %w", g.GetGroup(), err)
				}
			} else if tags := filterTags(g.GetFilter()); tags != nil && !slices.Contains(tags, m.GetMessage().GetTag()) {
				s.State = StateFiltered
			}
		}
		all = append(all, s)
	}
	return all, nil
}

// progressInGroups asks for a message in its queue and, for lite groups, in its lite topic.
func progressInGroups(ctx context.Context, co *coordinator.Client, m Message) ([]*configsyncv1.GroupProgress, error) {
	resp, err := co.Progress(ctx, progressRequest(m, ""))
	queue, offset, isLite := m.litePlace()
	if err != nil || !isLite {
		return resp.GetGroups(), err
	}
	lite, err := co.Progress(ctx, &configsyncv1.GetProgressRequest{Topic: queue, QueueOffset: offset})
	all := slices.Concat(resp.GetGroups(), lite.GetGroups())
	slices.SortStableFunc(all, func(a, b *configsyncv1.GroupProgress) int {
		return strings.Compare(a.GetGroup(), b.GetGroup())
	})
	return all, err
}

func progressRequest(m Message, group string) *configsyncv1.GetProgressRequest {
	return &configsyncv1.GetProgressRequest{
		Topic: m.GetMessage().GetTopic(), QueueId: m.GetMessage().GetQueueId(), QueueOffset: m.GetQueueOffset(), Group: group,
	}
}

func earlierAttempts(m Message) int32 {
	if strings.HasPrefix(m.GetMessage().GetTopic(), rocketmq.RetryPrefix) {
		return m.GetReconsumeTimes()
	}
	return 0
}

// lastCopy returns the latest retry or dead letter that a group has made of a message. copies are oldest first.
func lastCopy(copies []Message, of Message, group string) (Message, bool) {
	origin := of.GetMessage().GetTopic()
	if from := of.property(rocketmq.PropertyRetryTopic); from != "" && strings.HasPrefix(origin, rocketmq.RetryPrefix) {
		origin = from
	}
	for _, m := range slices.Backward(copies) {
		switch topic, _ := m.Destination(); topic {
		case rocketmq.DeadLetterPrefix + group, rocketmq.RetryPrefix + group, receipt.Retry.Topic(group, origin):
			return m, m.GetOffset() > of.GetOffset()
		}
	}
	return Message{}, false
}

func stateOfCopy(ctx context.Context, co *coordinator.Client, m Message, group string) (GroupState, error) {
	attempts := m.GetReconsumeTimes()
	s := GroupState{Group: group, Progress: Progress{State: StateWaiting, Attempts: attempts, Failures: attempts}}
	topic, waits := m.Destination()
	if strings.HasPrefix(topic, rocketmq.DeadLetterPrefix) {
		resp, err := co.DeadLetterQueues(ctx, group)
		s.State = StateDead
		for _, q := range resp.GetQueues() {
			if q.GetQueueId() == m.GetMessage().GetQueueId() && wasResent(q, m.GetQueueOffset()) {
				s.State = StateResent
			}
		}
		return s, err
	}
	s.Resent = m.property(rocketmq.PropertyResent) != ""
	if waits {
		s.State = StatePostponed
		return s, nil
	}
	resp, err := co.Progress(ctx, progressRequest(m, group))
	for _, g := range resp.GetGroups() {
		s.Progress = progressOf(g.GetProgress(), attempts, time.Now())
	}
	return s, err
}

// filterTags returns the tags of a filter; nil for one that passes all, that may be SQL92, or that is shown shortened.
func filterTags(filter string) (tags []string) {
	const shortened = 253 // a coordinator keeps 256 bytes, less a part of a character
	if len(filter) >= shortened {
		return nil
	}
	for tag := range strings.SplitSeq(filter, "||") {
		switch tag = strings.TrimSpace(tag); {
		case tag == "*" || strings.ContainsAny(tag, " \t\n=<>'()") || strings.EqualFold(tag, "true"):
			return nil
		case tag != "":
			tags = append(tags, tag)
		}
	}
	return tags
}
