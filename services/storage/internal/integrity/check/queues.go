package check

import (
	"context"
	"errors"
	"fmt"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

// Queue is the units of one queue, as queue.Queue has them.
type Queue interface {
	Topic() string
	ID() int32
	Min() int64
	// Recreated returns the log offset at which the queue is known to have begun again at queue offset 0, else 0.
	Recreated() int64
	// Read returns how many units from a queue offset on it has read; queue.ErrOutOfRange outside of the queue.
	Read(from int64, dst []queue.Unit) (int, error)
}

// Queues are all queues of a store.
type Queues interface {
	// Lookup returns nil when there is no such queue.
	Lookup(topic string, id int32) Queue
	List() []Queue
	// Batched reports whether the topic is of type BatchCQ: its messages have no units here.
	Batched(topic string) bool
}

const unitsRead = 100 // at a time

// matcher compares the units with the records, as these come: in each queue both are in the same order.
type matcher struct {
	w        *walk
	tracks   map[string]map[int32]*track
	extended bool // a unit with an address for a tags code was reported
}

// track is a queue on the way.
type track struct {
	q        Queue // nil: there is none
	next     int64 // units below were looked at
	at       int64 // of units[0]
	begin    int64 // log offset of the record that unit 0 points to, where that is a later one than the walk's first
	n        int
	made     bool // a record of it was met
	reported bool // that the queue belongs to others
	skip     bool // its topic is of type BatchCQ
	obsolete bool // the next start empties the queue, as it begins again
	buf      [unitsRead]queue.Unit
}

func newMatcher(w *walk) *matcher { return &matcher{w: w, tracks: map[string]map[int32]*track{}} }

// record compares the unit of the record in v, at a log offset.
func (m *matcher) record(ctx context.Context, offset int64, v *record.View) error {
	if !record.Queued(v.SysFlag) || v.SysFlag&record.SysFlagInnerBatch != 0 {
		return nil
	}
	end := offset + int64(v.Size)
	due := end <= m.w.o.Dispatched
	if !due && !m.w.o.Open {
		m.w.res.Behind++
		return nil
	}
	if err := m.lightUnits(ctx, offset, v); err != nil {
		return err
	}
	t := m.track(v)
	if t.skip {
		return nil
	}
	if replaced, err := m.replaced(ctx, t, offset); replaced || err != nil {
		return err
	}
	f := Finding{
		Kind: UnitMissing, Offset: offset, End: end, Topic: string(v.Topic), QueueID: v.QueueID, QueueOffset: v.QueueOffset,
		Detail: "the record has no unit",
	}
	if t.q == nil {
		return m.missing(f, due)
	}
	k := v.QueueOffset
	if t.obsolete = t.obsolete || !due && k == 0 && t.next > 0 && !queue.IsLight(f.Topic); t.obsolete {
		return m.missing(f, false)
	}
	if k < t.next {
		if k < t.q.Min() {
			return nil // outlived meanwhile
		}
		f.Note, f.Detail = true, "another record in front has the same queue offset: this one cannot be consumed"
		return m.w.o.Emit(f)
	}
	if err := m.strays(ctx, t, k); err != nil {
		return err
	}
	u, err := t.unit(k)
	if err != nil {
		return err
	}
	t.next = k + 1
	m.w.res.Units++
	want := queue.Unit{Offset: offset, Size: v.Size, TagsCode: v.TagsCode(m.w.o.Levels)}
	if u == want || k < t.q.Min() || offset < t.q.Recreated() { // outlived or replaced meanwhile
		return nil
	}
	return m.differs(f, u, want, due)
}

// lightUnits compares the units that a record has in the light queues of a running node. Such a queue may have expired
// and begun again, so a unit is also right if it leads to another record that claims its place.
func (m *matcher) lightUnits(ctx context.Context, offset int64, v *record.View) error {
	if m.w.o.leadsToRecord == nil {
		return nil
	}
	light, _ := v.LightUnits()
	for _, l := range light {
		q := m.w.o.Queues.Lookup(string(l.Queue), 0)
		if q == nil {
			continue
		}
		u, ok, err := unitAt(q, l.Offset)
		if err != nil {
			return err
		}
		if !ok || u.Offset == offset && u.Size == v.Size {
			continue
		}
		right, err := m.w.o.leadsToRecord(ctx, q, l.Offset, u)
		if err == nil && !right {
			err = m.w.o.Emit(Finding{
				Kind: UnitWrong, Offset: offset, End: offset + int64(v.Size), Topic: q.Topic(), QueueOffset: l.Offset,
				Field: "offset", Detail: notItsRecord,
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replaced reports whether the record at a log offset is one of a topic that was deleted and made again, and so has no
// unit. The first record of a track has unit 0 looked at: in a broker's folder nothing else says so.
func (m *matcher) replaced(ctx context.Context, t *track, offset int64) (bool, error) {
	first := !t.made
	t.made = true
	if t.q == nil {
		return false, nil
	}
	if first && t.q.Min() == 0 && !queue.IsLight(t.q.Topic()) {
		u, err := t.unit(0)
		if err == nil && u.Offset > offset {
			t.begin, err = m.w.firstOf(ctx, t.q, u.Offset)
		}
		if err != nil {
			return false, err
		}
	}
	if offset >= max(t.begin, t.q.Recreated()) {
		return false, nil
	}
	t.next = t.q.Min()
	return true, nil
}

// differs reports the unit u, which is in the place of want; f describes want's record.
func (m *matcher) differs(f Finding, u, want queue.Unit, due bool) error {
	switch {
	case u.Is(want):
		return m.reportExtended(f)
	case u.Size <= 0 || u.Offset < 0:
		return m.missing(f, due)
	case u.Blank():
		f.Detail = "a blank unit is in the record's place"
		return m.missing(f, due)
	case u.Offset != want.Offset:
		f.Kind, f.Field, f.Detail = UnitWrong, "offset", fmt.Sprintf("offset is %d, want %d", u.Offset, want.Offset)
	case u.Size != want.Size:
		f.Kind, f.Field, f.Detail = UnitWrong, "size", fmt.Sprintf("size is %d, want %d", u.Size, want.Size)
	default:
		f.Kind, f.Field, f.Detail = UnitWrong, "tagsCode", fmt.Sprintf("tags code is %d, want %d", u.TagsCode, want.TagsCode)
	}
	f.Note = !due // it will be written anew
	return m.w.o.Emit(f)
}

// reportExtended reports once that tags codes are addresses.
func (m *matcher) reportExtended(f Finding) error {
	if m.extended {
		return nil
	}
	m.extended = true
	f.Kind, f.Note, f.Field = UnitWrong, true, "tagsCode"
	f.Detail = "the tags code is an address in consumequeue_ext/ (enableConsumeQueueExt), which stays; others are not listed"
	return m.w.o.Emit(f)
}

// missing reports f unless the queues were not built that far.
func (m *matcher) missing(f Finding, due bool) error {
	if !due {
		m.w.res.Behind++
		return nil
	}
	return m.w.o.Emit(f)
}

// track returns the state of the record's queue.
func (m *matcher) track(v *record.View) *track {
	t := m.tracks[string(v.Topic)][v.QueueID]
	if t != nil {
		return t
	}
	t = m.add(string(v.Topic), v.QueueID, m.w.o.Queues.Lookup(string(v.Topic), v.QueueID))
	if !m.w.o.Complete {
		t.next = v.QueueOffset
	}
	return t
}

func (m *matcher) add(topic string, id int32, q Queue) *track {
	t := &track{q: q, skip: m.w.o.Queues.Batched(topic)}
	if q != nil {
		t.next = q.Min()
	}
	ids := m.tracks[topic]
	if ids == nil {
		ids = map[int32]*track{}
		m.tracks[topic] = ids
	}
	ids[id] = t
	return t
}

// unit returns the unit with a queue offset, zeros where there is none.
func (t *track) unit(k int64) (queue.Unit, error) {
	if k < t.at || k >= t.at+int64(t.n) {
		n, err := t.q.Read(k, t.buf[:])
		if err != nil && !errors.Is(err, queue.ErrOutOfRange) {
			return queue.Unit{}, queueUnreadable(t.q, err)
		}
		t.at, t.n = k, n
		if n == 0 {
			return queue.Unit{}, nil
		}
	}
	return t.buf[k-t.at], nil
}

// strays looks at the units below to that no record has met.
func (m *matcher) strays(ctx context.Context, t *track, to int64) error {
	for ; t.next < to; t.next++ {
		u, err := t.unit(t.next)
		if err != nil {
			return err
		}
		if u.Size <= 0 || u.Offset < 0 || u.Blank() {
			continue
		}
		if _, err := m.stray(ctx, t, u, false); err != nil {
			return err
		}
	}
	return nil
}

// BehindEnd is the detail of a unit that is ahead of the log.
const BehindEnd = "it points behind the end of the log"

// stray judges a unit that no record has met; last: the entire log was read. more: units after it may be looked at, too.
func (m *matcher) stray(ctx context.Context, t *track, u queue.Unit, last bool) (more bool, err error) {
	w := m.w
	switch {
	case u.Offset < w.o.From:
		return true, nil // its record is outlived, or out of this walk's range
	case !w.o.Open && u.Offset >= w.o.Dispatched:
		return false, nil // younger than the walk
	}
	if w.isDamaged(u.Offset) {
		return true, nil // the record is what is damaged
	}
	if !t.made || queue.IsLight(t.q.Topic()) {
		if ok, err := w.soundAt(ctx, u.Offset); ok || err != nil {
			return true, errors.Join(err, m.reportOther(t))
		}
	}
	f := Finding{
		Kind: UnitStray, Offset: u.Offset, End: u.End(), Field: "offset", Topic: t.q.Topic(), QueueID: t.q.ID(), QueueOffset: t.next,
		Detail: "it points to no record of the queue",
	}
	if last && u.Offset >= w.res.End {
		f.Detail = BehindEnd
	}
	return true, w.o.Emit(f)
}

// reportOther reports once a queue whose units point to records of others: the log does not explain it, and it is left alone.
func (m *matcher) reportOther(t *track) error {
	if t.reported || queue.IsLight(t.q.Topic()) { // that is what light queues are for
		return nil
	}
	t.reported = true
	return m.w.o.Emit(Finding{
		Kind: UnitStray, Note: true, Field: "offset", Topic: t.q.Topic(), QueueID: t.q.ID(), QueueOffset: t.next,
		Detail: "the log has no message of this queue, which points to those of others: it is left alone",
	})
}

// finish looks at what is left of every queue.
func (m *matcher) finish(ctx context.Context) error {
	for _, q := range m.w.o.Queues.List() {
		t := m.tracks[q.Topic()][q.ID()]
		if t == nil {
			if !m.w.o.Complete {
				continue
			}
			t = m.add(q.Topic(), q.ID(), q)
		}
		if t.q == nil || t.obsolete {
			continue // made since, or about to be emptied
		}
		for ; ; t.next++ {
			u, err := t.unit(t.next)
			if err != nil {
				return err
			}
			if u.Size <= 0 || u.Offset < 0 {
				break
			}
			if u.Blank() {
				continue
			}
			if more, err := m.stray(ctx, t, u, true); err != nil || !more {
				if err != nil {
					return err
				}
				break
			}
		}
	}
	return nil
}
