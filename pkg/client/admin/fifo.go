package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// ErrFIFOLag refuses a change of the queues that a FIFO topic sends to. It would move message groups to other queues,
// where new messages overtake those that wait, or those that producers still send by the old route.
var ErrFIFOLag = errdefs.New(errdefs.FailedPrecondition, "FIFO_HAS_LAG", "messages of the FIFO topic wait").
	WithRemedy("stop its sends with `tandemctl topic update TOPIC --perm r`, and wait for a lag of 0; " +
		"or force the change, and accept that their order can break")

// Bits of a topic's permission.
const permWrite, permRead = 2, 4

// isFIFO includes parent topics, because each of their lite topics is ordered too.
func isFIFO(t *config.Topic) bool {
	return typeOf(t) == rocketmq.TypeFIFO || isLiteParent(t)
}

func isLiteParent(t *config.Topic) bool { return typeOf(t) == rocketmq.TypeLite }

func writable(t *config.Topic) bool { return t.GetPerm()&permWrite != 0 && t.GetWriteQueues() > 0 }

// queuesInUse counts the queues that sends go to, as the proxy does, whatever the permission.
func queuesInUse(t *config.Topic) int32 { return min(t.GetWriteQueues(), max(t.GetReadQueues(), 1)) }

// remaps reports whether a key can get another queue when a topic changes so, in each broker group. To stop all sends
// moves no key. To permit them again does unless all groups get them, and all are in the old route that producers may
// still have.
func remaps(before, after []*config.Topic) bool {
	if !slices.ContainsFunc(before, func(t *config.Topic) bool { return t != nil }) {
		return false
	}
	moved, leftOut := false, false
	hasOldRoute := slices.ContainsFunc(before, func(t *config.Topic) bool { return t.GetGrace() != nil })
	for i := range before {
		if queuesInUse(before[i]) != queuesInUse(after[i]) || before[i].GetWriteQueues() != after[i].GetWriteQueues() {
			return true
		}
		moved = moved || writable(before[i]) != writable(after[i])
		leftOut = leftOut || after[i] != nil && (!writable(after[i]) || hasOldRoute && before[i].GetGrace() == nil)
	}
	return moved && slices.ContainsFunc(after, writable) && (leftOut || slices.ContainsFunc(before, writable))
}

// reviewTopic spares the broker groups that are being retired, and guards the order of a FIFO topic.
func (c *Cluster) reviewTopic(ctx context.Context, steps []*step[*config.Topic], o ChangeOptions) error {
	if err := refuseReservedName(steps, o); err != nil {
		return err
	}
	if err := c.spareRetiring(ctx, steps, o); err != nil {
		return err
	}
	var before, after []*config.Topic
	var holders []*Broker
	unknown := ""
	for _, s := range steps {
		before, after = append(before, s.before), append(after, s.after(madeTopic))
		if s.before != nil {
			holders = append(holders, s.broker)
		} else if s.err != nil {
			unknown = s.broker.Name
		}
	}
	if o.Force || !slices.ContainsFunc(before, isFIFO) {
		return nil
	}
	name := steps[0].entry.GetName()
	// A group that does not answer keeps its queues and its permission, whatever the others get.
	if unknown != "" && remaps(append(before, madeTopic(&config.Topic{})), append(after, madeTopic(&config.Topic{}))) {
		return ErrFIFOLag.WithMsg("the lag of the FIFO topic %s is not known: %s does not answer, and nothing was changed",
			name, unknown).WithRemedy("repeat it when all broker groups answer; or force the change")
	}
	if !remaps(before, after) {
		return nil
	}
	if err := guardFIFO(ctx, c.caller, holders, name, slices.ContainsFunc(before, isLiteParent)); err != nil {
		return err
	}
	return checkOrder(ctx, holders, name)
}

// checkOrder asks all these broker groups before any is changed, as each one judges only its own part of a change.
func checkOrder(ctx context.Context, brokers []*Broker, topic string) error {
	_, err := each(ctx, brokers, withConfig(func(ctx context.Context, c *config.Client) (bool, error) {
		return true, c.Topics().CheckOrder(ctx, topic)
	}))
	if partial, ok := errors.AsType[*PartialError](err); ok { // Nothing was changed.
		return partial.Failed[0].Err
	}
	return err
}

// noteElsewhere has each broker group save what the others have of an ordered topic. Proxies do so too, but only while
// one of them runs and all groups are up; they also make up for a failure here.
func noteElsewhere(ctx context.Context, steps []*step[*config.Topic], changes []In[Change[*config.Topic]]) {
	entries := map[string]*config.Topic{}
	var answering []*Broker
	for _, s := range steps {
		switch i := slices.IndexFunc(changes, func(c In[Change[*config.Topic]]) bool { return c.Broker == s.broker.Name }); {
		case i >= 0:
			entries[s.broker.Name], answering = changes[i].Value.After, append(answering, s.broker)
		case !s.chosen && s.err == nil:
			entries[s.broker.Name], answering = s.before, append(answering, s.broker)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second) // a group that was only read may have no leader
	defer cancel()
	_, _ = each(ctx, answering, func(ctx context.Context, b *Broker) (bool, error) {
		c, err := b.Config()
		if err == nil {
			err = c.Topics().NoteElsewhere(ctx, b.Name, entries)
		}
		return true, err
	})
}

func changesQueues(fields []string) bool {
	return slices.Contains(fields, "read_queues") || slices.Contains(fields, "write_queues")
}

// guardFIFO returns ErrFIFOLag if messages of a topic wait in one of these broker groups. It counts the messages
// of all consumer groups, and names the groups that the caller may see. parent says that the topic has lite topics.
func guardFIFO(ctx context.Context, caller *authz.Caller, brokers []*Broker, topic string, parent bool) error {
	parts, err := readBacklogs(ctx, brokers, topic)
	if err != nil {
		return ErrFIFOLag.WithMsg("the lag of the FIFO topic %s is not known, and nothing was changed", topic).Wrap(err)
	}
	waiting := map[string]int64{}
	var places []string
	for _, p := range parts {
		for _, w := range p.Value.waiting {
			waiting[w.Group] += w.Messages
			places = appendNew(places, p.Broker)
		}
	}
	if len(waiting) == 0 {
		return nil
	}
	var whom []string
	concealed := false
	for _, group := range slices.Sorted(maps.Keys(waiting)) {
		switch {
		case group == "":
			whom = append(whom, fmt.Sprintf("%d that no group has read", waiting[group]))
		case caller.May(authz.See, rights.Group(group)):
			whom = append(whom, fmt.Sprintf("%d for %s", waiting[group], group))
		default:
			concealed = true
		}
	}
	if concealed {
		whom = append(whom, "some for consumer groups that this account may not see")
	}
	if parent {
		return ErrFIFOLag.WithMsg("the queues of the parent topic %s stay as they are while messages in %s wait, %s",
			topic, joinAnd(places), firstNames(whom)).WithRemedy(parentRemedy)
	}
	return ErrFIFOLag.WithMsg("the queues of the FIFO topic %s stay as they are: new messages could overtake those "+
		"that wait, %s", topic, firstNames(whom))
}

// parentRemedy does not advise skipping messages, because a forced change leaves them all to their lite groups.
const parentRemedy = "force the change if only lite groups read the topic: they lose no message. The order holds " +
	"too, unless messages wait in a broker group that stops taking sends. Otherwise pause the producers, and let the " +
	"groups read the messages first, also in lite topics without a subscriber"

// Waiting is messages of a topic that a consumer group has not finished.
type Waiting struct {
	Topic string `json:"topic"`
	// Group is empty for a topic in which no consumer group has offsets.
	Group    string `json:"group,omitempty"`
	Messages int64  `json:"messages,string"`
}
