package store

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
)

// lightDraft is a message that names light queues. Its record holds its offsets in them, so it is encoded again when
// these are known.
type lightDraft struct {
	record.Draft
	record int // its number in the batch
	queues []string
}

// collectLightQueues records in e the light queues that d, a record of the batch, names. Offsets in them that the
// producer has sent are removed: every node would obey them.
func (s *Store) collectLightQueues(d *record.Draft, index int, e *entry) error {
	names, ok := record.FindProperty(d.Properties, record.PropertyInnerMultiDispatch)
	if !ok {
		return nil
	}
	d.Properties = without(d.Properties, record.PropertyInnerMultiQueueOffset)
	// A topic's own lite topics need no setting. The lite topic of another one is in a message that was sent on.
	queues := strings.Split(string(names), ",")
	named := len(queues)
	queues = slices.DeleteFunc(queues, func(name string) bool {
		if parent, _, isLite := rocketmq.SplitLiteQueue(name); isLite {
			return parent != d.Topic
		}
		return !s.o.LightQueues
	})
	if len(queues) == 0 || !record.FeedsLight(d.Topic) {
		return nil
	}
	if len(queues) < named { // names and offsets have to match
		d.Properties = record.AppendProperty(without(d.Properties, record.PropertyInnerMultiDispatch),
			record.PropertyInnerMultiDispatch, strings.Join(queues, ","))
	}
	const field = "properties[" + record.PropertyInnerMultiDispatch + "]"
	seen := map[string]bool{d.Topic: true}
	for _, name := range queues {
		if !record.ValidLight(name) {
			return errdefs.Invalid(field, "%.60q is no name of a light queue", name).
				WithRemedy("list names that begin with %%LMQ%%, have no / and at most 255 bytes, separated by commas")
		}
		if seen[name] {
			return errdefs.Invalid(field, "the message would be in %s twice", name)
		}
		seen[name] = true
		if err := s.claimSpelling(name); err != nil {
			return err
		}
	}
	e.light = append(e.light, lightDraft{*d, index, queues})
	return nil
}

// without returns a copy of the properties that lacks one, and has room for the offset in a light queue.
func without(all []byte, property string) []byte {
	const room = len(record.PropertyInnerMultiQueueOffset) + 16
	props := make([]byte, 0, len(all)+room)
	record.EachProperty(all, func(name, value []byte) bool {
		if string(name) != property {
			props = record.AppendProperty(props, string(name), string(value))
		}
		return true
	})
	return props
}

// movesLight reports whether the put moves the cursor of a light queue, which may be its own topic.
func (e *entry) movesLight() bool { return e.light != nil || record.IsLight(e.topic) }

// assignLightOffsets encodes the records of a put again, with their offsets in light queues. The epoch's light lock is
// held.
func (g *putGroup) assignLightOffsets(e *entry) error {
	s, r := g.s, g.epoch
	next, added := map[string]int64{}, 0
	for _, d := range e.light {
		offsets := make([]string, len(d.queues))
		for i, name := range d.queues {
			at, known := next[name]
			if !known {
				at, known = g.lightEnds[name]
			}
			if !known {
				at = s.nextLight(r, name)
			}
			if at == 0 && lite.IsQueueName(name) {
				added++
			}
			offsets[i], next[name] = strconv.FormatInt(at, 10), at+1
		}
		d.Properties = record.AppendProperty(d.Properties, record.PropertyInnerMultiQueueOffset,
			strings.Join(offsets, ","))
		if err := s.o.Limits.Validate(&d.Draft); err != nil {
			return err
		}
		e.batch.Records[d.record] = record.Append(nil, &d.Draft, s.o.AppendPropCRC)
	}
	// The limit does not hold for a Writer: a message that has waited is confirmed already.
	if added > 0 && g.requiredEpoch == nil && !r.lite.hasRoom(g.newLiteTopics+added, s.o.MaxLiteTopics) {
		return ErrTooManyLiteTopics.With("limit", s.o.MaxLiteTopics)
	}
	g.newLiteTopics += added
	for name, at := range next {
		g.lightEnds[name], e.lightEnds = at, append(e.lightEnds, lightEnd{name, at})
	}
	return nil
}

// lightEnd is the next offset of a light queue after a put.
type lightEnd struct {
	name string
	next int64
}

// advanceLight moves the cursors of light queues past a put that has been written. r.light is held.
func (s *Store) advanceLight(r *epoch, e *entry) {
	for _, end := range e.lightEnds {
		name, at := end.name, end.next
		if lite.IsQueueName(name) {
			r.lite.set(name, at, e.batch.At.Next)
		} else {
			c := s.cursor(r, name, 0)
			c.Skip(at - c.Next())
		}
	}
	r.lite.prune(false)
}

// nextLight returns the next offset of a light queue. r.light is held.
func (s *Store) nextLight(r *epoch, name string) int64 {
	if lite.IsQueueName(name) {
		return r.lite.next(name)
	}
	return s.cursor(r, strings.Clone(name), 0).Next()
}
