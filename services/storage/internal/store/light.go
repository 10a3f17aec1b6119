package store

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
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
	var props []byte
	record.EachProperty(d.Properties, func(name, value []byte) bool {
		if string(name) != record.PropertyInnerMultiQueueOffset {
			props = record.AppendProperty(props, string(name), string(value))
		}
		return true
	})
	d.Properties = props
	if !s.o.LightQueues || !record.FeedsLight(d.Topic) {
		return nil
	}
	const field = "properties[" + record.PropertyInnerMultiDispatch + "]"
	queues, seen := strings.Split(string(names), ","), map[string]bool{d.Topic: true}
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

// appendLight is Append for a batch that moves the cursor of a light queue, which may be the batch's own topic.
func (s *Store) appendLight(r *epoch, b *commitlog.Batch, drafts []lightDraft) (commitlog.Appended, error) {
	r.light.Lock()
	defer r.light.Unlock()
	taken := map[*commitlog.Cursor]int64{}
	for _, d := range drafts {
		offsets := make([]string, len(d.queues))
		for i, name := range d.queues {
			c := s.cursor(r, strings.Clone(name), 0)
			offsets[i] = strconv.FormatInt(c.Next()+taken[c], 10)
			taken[c]++
		}
		d.Properties = record.AppendProperty(slices.Clip(d.Properties), record.PropertyInnerMultiQueueOffset,
			strings.Join(offsets, ","))
		if err := s.o.Limits.Validate(&d.Draft); err != nil {
			return commitlog.Appended{}, err
		}
		b.Records[d.record] = record.Append(nil, &d.Draft, s.o.AppendPropCRC)
	}
	a, err := s.log.Append(b)
	if err == nil {
		for c, n := range taken {
			c.Skip(n)
		}
	}
	return a, err
}
