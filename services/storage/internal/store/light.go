package store

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
)

// lightDraft is a message that names light queues. Its record holds its offsets in them, so it is encoded again when
// these are known.
type lightDraft struct {
	record.Draft
	record int // its number in the batch
	queues []string
}

// draftLight notes in p the light queues that d, a record of the batch, names. Offsets in them that the producer has
// sent are removed: every node would obey them.
func (s *Store) draftLight(d *record.Draft, index int, p *Pending) error {
	if !bytes.Contains(d.Properties, []byte(record.PropertyInnerMultiDispatch)) {
		return nil
	}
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
	}
	p.light = append(p.light, lightDraft{*d, index, queues})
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

// appendLight is Append for a batch that moves the cursor of a light queue, which may be the batch's own topic.
// With limited it makes no more lite topics than there may be.
func (s *Store) appendLight(
	r *epoch, b *commitlog.Batch, drafts []lightDraft, limited bool,
) (commitlog.Appended, error) {
	r.light.Lock()
	defer r.light.Unlock()
	next, added := map[string]int64{}, 0
	for _, d := range drafts {
		offsets := make([]string, len(d.queues))
		for i, name := range d.queues {
			at, known := next[name]
			if !known {
				at = s.nextLight(r, name)
			}
			if at == 0 && lite.Is(name) {
				added++
			}
			offsets[i], next[name] = strconv.FormatInt(at, 10), at+1
		}
		d.Properties = record.AppendProperty(d.Properties, record.PropertyInnerMultiQueueOffset,
			strings.Join(offsets, ","))
		if err := s.o.Limits.Validate(&d.Draft); err != nil {
			return commitlog.Appended{}, err
		}
		b.Records[d.record] = record.Append(nil, &d.Draft, s.o.AppendPropCRC)
	}
	if added > 0 && limited && !r.lite.hasRoom(added, s.o.MaxLiteTopics) {
		return commitlog.Appended{}, ErrTooManyLiteTopics.With("limit", s.o.MaxLiteTopics)
	}
	a, err := s.log.Append(b)
	if err != nil {
		return a, err
	}
	for name, at := range next {
		if lite.Is(name) {
			r.lite.set(name, at, a.Next)
		} else {
			c := s.cursor(r, name, 0)
			c.Skip(at - c.Next())
		}
	}
	r.lite.prune(false)
	return a, nil
}

// nextLight returns the next offset of a light queue. r.light is held.
func (s *Store) nextLight(r *epoch, name string) int64 {
	if lite.Is(name) {
		return r.lite.next(name)
	}
	return s.cursor(r, strings.Clone(name), 0).Next()
}
