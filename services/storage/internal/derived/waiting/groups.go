package waiting

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"io"
	"maps"
	"slices"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
)

// groupRetries has the open records of delay levels that go to a consumer group's retry topic. They are that group's
// lag, so they are kept by group: a count reads neither files nor the other delayed messages.
type groupRetries struct {
	lists  map[string]map[Queue]*retryList // by group and level
	listOf map[Ref]*retryList
}

// retryList has the retries of one group in one delay level.
type retryList struct {
	group string
	open  int64
	// records are in the order of their queue. The first one is open; later ones may be closed.
	records []retryRecord
}

type retryRecord struct{ QueueOffset, Due int64 }

// retryGroup returns the consumer group of which a waiting record is a retry, or "".
func retryGroup(q Queue, v *record.View) string {
	if q < Levels {
		return ""
	}
	topic, _ := v.Property(propRealTopic)
	if group, ok := bytes.CutPrefix(topic, []byte(rocketmq.RetryPrefix)); ok && len(group) <= rocketmq.MaxGroup {
		return string(group)
	}
	return ""
}

func (g *groupRetries) add(group string, r Ref, due int64) {
	if group == "" || g.listOf[r] != nil {
		return
	}
	if g.lists[group] == nil {
		g.lists[group] = map[Queue]*retryList{}
	}
	l := g.lists[group][r.Queue]
	if l == nil {
		l = &retryList{group: group}
		g.lists[group][r.Queue] = l
	}
	g.listOf[r], l.open, l.records = l, l.open+1, append(l.records, retryRecord{r.QueueOffset, due})
}

func (g *groupRetries) remove(r Ref) {
	l := g.listOf[r]
	if l == nil {
		return
	}
	delete(g.listOf, r)
	l.open--
	if l.open == 0 {
		delete(g.lists[l.group], r.Queue)
		if len(g.lists[l.group]) == 0 {
			delete(g.lists, l.group)
		}
		return
	}
	for g.listOf[Ref{r.Queue, l.records[0].QueueOffset}] != l {
		l.records = l.records[1:]
	}
}

// GroupRetries are the retries of one consumer group that wait in one delay level.
type GroupRetries struct {
	Group    string
	Messages int64
	First    Ref
	Due      int64 // when First is due
}

// GroupRetries lists the waiting retries of a consumer group, or of all for "", by group and level. It also counts
// those that are claimed and not resolved yet.
func (t *Table) GroupRetries(group string) (all []GroupRetries, _ error) {
	t.mu.Lock()
	lists, err := t.groups.lists, t.err
	if group != "" {
		lists = map[string]map[Queue]*retryList{group: lists[group]}
	}
	for _, levels := range lists {
		for q, l := range levels {
			all = append(all, GroupRetries{l.group, l.open, Ref{q, l.records[0].QueueOffset}, l.records[0].Due})
		}
	}
	t.mu.Unlock()
	slices.SortFunc(all, func(a, b GroupRetries) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.First.Queue, b.First.Queue))
	})
	return all, err
}

// findRetries reads the open records of the delay levels, for a table whose snapshot does not list the retries.
func (t *Table) findRetries(log derived.Records) (err error) {
	for _, last := range t.Summary().Last {
		if last.Queue < Levels || err != nil {
			continue
		}
		var readErr error
		err = t.Each(last.Queue, func(e Entry) bool {
			readErr = log.At(e.Offset, func(v *record.View) { t.groups.add(retryGroup(e.Queue, v), e.Ref, e.Due) })
			return readErr == nil
		})
		err = cmp.Or(err, readErr)
	}
	return err
}

// savedList precedes the name of the group and the records of a retryList in a snapshot.
type savedList struct {
	Queue     Queue
	NameBytes uint8
	Records   uint32
}

// appendTo appends the part of a snapshot that has the retries.
func (g *groupRetries) appendTo(b []byte) []byte {
	lists := 0
	for _, levels := range g.lists {
		lists += len(levels)
	}
	b = binary.BigEndian.AppendUint32(b, uint32(lists))
	for _, group := range slices.Sorted(maps.Keys(g.lists)) {
		for _, q := range slices.Sorted(maps.Keys(g.lists[group])) {
			l := g.lists[group][q]
			b, _ = binary.Append(b, binary.BigEndian, savedList{q, uint8(len(group)), uint32(l.open)}) // its size is fixed
			b = append(b, group...)
			for _, r := range l.records {
				if int64(len(l.records)) == l.open || g.listOf[Ref{q, r.QueueOffset}] == l {
					b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(r.QueueOffset)), uint64(r.Due))
				}
			}
		}
	}
	return b
}

// read reads what appendTo has written.
func (g *groupRetries) read(r *bytes.Reader) error {
	var lists uint32
	if err := binary.Read(r, binary.BigEndian, &lists); err != nil {
		return err
	}
	for range lists {
		var head savedList
		if err := binary.Read(r, binary.BigEndian, &head); err != nil {
			return err
		}
		if int64(head.Records)*int64(binary.Size(retryRecord{})) > int64(r.Len()) {
			return io.ErrUnexpectedEOF
		}
		name, records := make([]byte, head.NameBytes), make([]retryRecord, head.Records)
		if err := cmp.Or(binary.Read(r, binary.BigEndian, name), binary.Read(r, binary.BigEndian, records)); err != nil {
			return err
		}
		group := string(name)
		for _, x := range records {
			g.add(group, Ref{head.Queue, x.QueueOffset}, x.Due)
		}
	}
	return nil
}
