package coordinator

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"math"
	"slices"

	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/services/configsync/internal/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// saved is a subscription in a snapshot.
type saved struct {
	group, topic string
	callers      []uint64
	copyEnd      int64
	queues       []*queue
	reader       *inflight.Reader // that has read the queues
}

// append appends the subscription with the queues that s lists.
func (s saved) append(b []byte, w *inflight.Writer, format byte) []byte {
	appendQueue := w.AppendFormat1
	b = groupTopic{s.group, s.topic}.append(b)
	if format > 3 {
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(w.Now)), uint64(max(s.copyEnd, 0)))
	}
	if format > 1 {
		b, appendQueue = binary.AppendUvarint(b, uint64(len(s.callers))), w.Append
		for _, id := range s.callers {
			b = binary.AppendUvarint(b, id)
		}
	}
	b = binary.AppendUvarint(b, uint64(len(s.queues)))
	for _, q := range s.queues {
		b = appendQueue(binary.AppendUvarint(binary.AppendUvarint(b, uint64(q.source)), uint64(max(q.id, 0))), &q.Queue)
	}
	if format > 3 {
		b = w.AppendRest(b)
	}
	return b
}

// appendDropped appends the end of a subscription.
func appendDropped(b []byte, at groupTopic) []byte { return append(at.append(b), 0) }

// read applies what append wrote after the clock.
func (s *saved) read(format byte) {
	r := s.reader
	if format > 3 {
		s.copyEnd = int64(r.Uvarint(math.MaxInt64))
	}
	s.callers = []uint64{unknownCaller}
	if format > 1 {
		s.callers = make([]uint64, r.Count())
		for i := range s.callers {
			s.callers[i] = r.Uvarint(math.MaxUint64)
		}
	}
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		q := s.queue(receipt.Source(r.Uvarint(uint64(receipt.Sources-1))), int32(r.Uvarint(entry.MaxQueues-1)))
		if format > 1 {
			r.Read(&q.Queue)
		} else {
			q.Queue = r.ReadFormat1()
		}
	}
	if format > 3 {
		r.ReadRest()
	}
}

// queue returns a queue, a new one if need be.
func (s *saved) queue(source receipt.Source, id int32) *queue {
	i, found := searchQueues(s.queues, source, id)
	if !found {
		s.queues = slices.Insert(s.queues, i, &queue{source: source, id: id})
	}
	return s.queues[i]
}

// allNotes is what snapshots keep beside the subscriptions.
type allNotes struct {
	losses       losses
	tallies      tallies
	broadcasters readers
	reaches      reaches
	startTimes   startTimes
}

// appendNotes ends the subscriptions of a record, and appends the notes.
func (n *allNotes) appendNotes(b []byte, isBase bool) []byte {
	b = n.tallies.save(n.losses.save(packed.AppendText(b, ""), isBase), isBase)
	return n.startTimes.save(n.broadcasters.save(b, isBase), isBase)
}

func (n *allNotes) readNotes(r *packed.Reader, format byte) {
	if format > 3 {
		n.losses.read(r)
		n.tallies.read(r)
		n.broadcasters.read(r)
		n.startTimes.read(r)
		return
	}
	for count := r.Count(); count > 0 && r.Err() == nil; count-- {
		n.losses.readRow(r)
	}
	for r.Left() > 0 && r.Err() == nil {
		n.tallies.readRow(r)
	}
}

// state is what a snapshot has.
type state struct {
	allNotes

	subscriptions []saved                                // by group and topic
	members       map[string]map[string]*inflight.Member // by group and id
	lite          map[string]liteSets                    // by group
	liteAdded     int                                    // counts the rows of that kind
}

// rebuild applies the changes of a snapshot to its base. It returns the state as its coordinator had it, with the times
// of its clock, or an empty state and an error. Each subscription gets a copy of the reader.
func (s *snapshot) rebuild(reader inflight.Reader) (*state, error) {
	st, all := &state{lite: map[string]liteSets{}}, map[groupTopic]*saved{}
	reader.Older = s.format() < format
	for record, end := nextRecord(s.data, 0); end > 0; record, end = nextRecord(s.data, end) {
		reader.Reader = packed.NewReader(record, false)
		if st.apply(all, reader, s.format()); reader.Err() != nil {
			return &state{}, reader.Err()
		}
	}
	for _, x := range slices.SortedFunc(maps.Values(all), func(a, b *saved) int {
		return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.topic, b.topic))
	}) {
		if err := cmp.Or(entry.ValidateGroupName(x.group), checkStored(x.topic)); err != nil {
			return &state{}, err
		}
		x.reader.Written = s.clock
		x.reader.Finish()
		st.subscriptions = append(st.subscriptions, *x)
	}
	return st, nil
}

// apply reads a record.
func (st *state) apply(all map[groupTopic]*saved, r inflight.Reader, format byte) {
	head := readHead(r.Reader, format)
	for r.Left() > 0 && r.Err() == nil {
		at := groupTopic{group: r.Text()}
		if at.group == "" && format > 1 {
			st.readNotes(r.Reader, format)
			st.readLite(r.Reader)
			return
		}
		written := head.clock
		if at.topic = r.Text(); format > 3 {
			written = int64(r.Uvarint(uint64(head.clock)))
		}
		if written == 0 {
			delete(all, at)
			continue
		}
		x := all[at]
		if x == nil {
			x = &saved{group: at.group, topic: at.topic, reader: new(r)}
			all[at] = x
		}
		x.reader.Reader, x.reader.Written = r.Reader, written
		x.read(format)
	}
}

// decode returns all of a snapshot for a new coordinator, or an empty state and an error. In that coordinator's session
// the time is now, and that is wall milliseconds since 1970.
func (s *snapshot) decode(now, wall int64, crashed bool) (*state, error) {
	st, err := s.rebuild(inflight.Reader{Now: now, Age: wall - s.taken, Crashed: crashed})
	st.members = map[string]map[string]*inflight.Member{}
	for _, x := range st.subscriptions {
		if st.members[x.group] == nil {
			st.members[x.group] = map[string]*inflight.Member{}
		}
		x.reader.Members = st.members[x.group]
		x.reader.Resume()
	}
	return st, err
}

// join adds the progress that another state of the same epoch has. known says whether a group still has offsets in a
// topic: a subscription that only the other state has may have been deleted since.
func (st *state) join(other *state, known func(group, topic string) bool) {
	index := make(map[groupTopic]int, len(st.subscriptions))
	for i, x := range st.subscriptions {
		index[groupTopic{x.group, x.topic}] = i
	}
	for _, x := range other.subscriptions {
		i, found := index[groupTopic{x.group, x.topic}]
		if !found && !known(x.group, x.topic) {
			continue
		}
		if !found {
			i = len(st.subscriptions)
			st.subscriptions = append(st.subscriptions, saved{group: x.group, topic: x.topic})
		}
		st.subscriptions[i].join(x)
	}
}

func (s *saved) join(other saved) {
	s.copyEnd = max(s.copyEnd, other.copyEnd)
	for _, q := range other.queues {
		s.queue(q.source, q.id).Join(1, &q.Queue)
	}
}

// inFormat returns the snapshot for a node that reads no higher format than this one.
func (s *snapshot) inFormat(highest int32) []byte {
	if highest = max(highest, 1); int32(s.format()) <= highest {
		return s.data
	}
	st, _ := s.rebuild(inflight.Reader{}) // without subscriptions, groups go on from their committed offsets
	return st.inOlderFormat(s, byte(highest))
}

// inOlderFormat encodes a state whose clock is the clock of head.
func (st *state) inOlderFormat(head *snapshot, format byte) []byte {
	b := head.appendHead(append([]byte(magic), format), format)
	for _, x := range st.subscriptions {
		if _, _, isLite := splitLite(x.topic); !isLite { // older releases refuse a snapshot with such a name
			b = x.append(b, &inflight.Writer{Now: head.clock, Older: true}, format)
		}
	}
	if format > 1 {
		b = binary.AppendUvarint(packed.AppendText(b, ""), uint64(len(st.losses.all)))
		b = appendRows(appendRows(b, st.losses.rows()), st.tallies.rows())
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}
