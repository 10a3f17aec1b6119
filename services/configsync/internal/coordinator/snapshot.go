package coordinator

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"math"
	"slices"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/services/configsync/internal/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/lineage"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
	"github.com/tandemlog/tandem/services/internal/position"
)

// magic is followed by a byte with the format. Release 2 has format 1, release 3 format 2, release 4 format 3.
const magic, format = "TDIF", 4

// marksFormat is the format of the first release that knows the marks among the offsets.
const marksFormat = 3

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// snapshot is the encoded state of all groups, with its head. It is not changed. The zero value is none.
type snapshot struct {
	// version is the time at which a leader took the snapshot, or a little more so that versions grow. A stand-in keeps
	// the version that it began with, as it has learned nothing newer from a leader.
	version int64
	taken   int64 // milliseconds since 1970; in a stand-in's snapshot it is above the version
	lineage lineage.List
	last    bool // its coordinator changed nothing after it
	// delivery is a number that its coordinator has used.
	delivery uint64
	// unlisted are the epochs whose receipts count although the lineage lacks them, as the log has nothing of them.
	unlisted   map[int64]issuer
	history    position.History
	chain      position.Chain
	readers    []byte      // as readers.encode returns them
	startTimes []byte      // as startTimes.encode returns them
	locks      *savedLocks // nil: not known
	data       []byte
}

func (s *snapshot) epoch() int64 { return s.lineage.Last().Epoch }

func (s *snapshot) format() byte { return s.data[len(magic)] }

func (s *snapshot) after(epoch, version int64) bool {
	return s.data != nil && cmp.Or(cmp.Compare(s.epoch(), epoch), cmp.Compare(s.version, version)) > 0
}

// compare orders snapshots by how much they know of what leaders have done, and then by their age. A copy that was made
// for an older release knows less than its original.
func (s *snapshot) compare(other *snapshot) int {
	return cmp.Or(cmp.Compare(s.epoch(), other.epoch()), cmp.Compare(s.version, other.version),
		cmp.Compare(s.taken, other.taken),
		cmp.Compare(s.newParts(), other.newParts()))
}

// newParts measures the parts that format 3 lacks.
func (s *snapshot) newParts() int { return len(s.chain) + len(s.readers) + len(s.startTimes) }

func (s *snapshot) isOfStandIn() bool { return s.taken > s.version }

// stamp is the number by which callers tell which of their reports the snapshot has. It grows with each snapshot of a
// leader or a stand-in.
func (s *snapshot) stamp() int64 { return max(s.version, s.taken) }

func (s *snapshot) appendHead(b []byte, format byte) []byte {
	b = binary.AppendVarint(binary.AppendVarint(append(append(b, magic...), format), s.version), s.taken)
	b = binary.AppendUvarint(b, uint64(len(s.lineage)))
	for _, e := range s.lineage {
		b = binary.AppendUvarint(binary.AppendVarint(binary.AppendVarint(b, e.Epoch), e.Start), e.ID)
	}
	if format == 1 {
		return b
	}
	b = binary.AppendUvarint(binary.AppendUvarint(b, s.delivery), uint64(len(s.unlisted)))
	for _, epoch := range slices.Sorted(maps.Keys(s.unlisted)) {
		by := s.unlisted[epoch]
		b = binary.AppendUvarint(binary.AppendVarint(binary.AppendVarint(b, epoch), by.shared), by.key)
	}
	b = append(b, byte(instrument.OneIf(s.last)))
	if format == 2 {
		return b
	}
	b = binary.AppendVarint(binary.AppendVarint(binary.AppendUvarint(b, s.history.ID), s.history.At), s.history.Time)
	if s.last {
		b = s.locks.append(b)
	}
	if format == 3 {
		return b
	}
	b = binary.AppendUvarint(b, uint64(len(s.chain)))
	for _, link := range s.chain {
		b = binary.AppendVarint(binary.AppendVarint(binary.AppendUvarint(b, link.From), link.At), link.Time)
	}
	b = append(binary.AppendUvarint(b, uint64(len(s.readers))), s.readers...)
	return append(binary.AppendUvarint(b, uint64(len(s.startTimes))), s.startTimes...)
}

func seal(b []byte) []byte { return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli)) }

// parseSnapshot checks data and reads its head. The reader is at the first subscription.
func parseSnapshot(data []byte) (*snapshot, *packed.Reader, error) {
	end := len(data) - crc32.Size
	if end <= len(magic) || !bytes.HasPrefix(data, []byte(magic)) || data[len(magic)]-1 >= format ||
		binary.BigEndian.Uint32(data[end:]) != crc32.Checksum(data[:end], castagnoli) {
		return nil, nil, durable.ErrCorrupt.WithMsg("the snapshot has a wrong magic, format or checksum")
	}
	r := packed.NewReader(data[len(magic)+1:end], false)
	s := &snapshot{version: r.Varint(), taken: r.Varint(), data: data}
	for range r.Count() {
		s.lineage = append(s.lineage,
			lineage.Entry{Epoch: r.Varint(), Start: r.Varint(), ID: r.Uvarint(math.MaxUint64)})
	}
	if s.format() > 1 {
		s.delivery, s.unlisted = r.Uvarint(math.MaxUint64), map[int64]issuer{}
		for range r.Count() {
			epoch := r.Varint()
			s.unlisted[epoch] = issuer{shared: r.Varint(), key: r.Uvarint(math.MaxUint64)}
		}
		s.last = r.Uvarint(1) == 1
	}
	if s.format() > 2 {
		s.history = position.History{ID: r.Uvarint(math.MaxUint64), At: r.Varint(), Time: r.Varint()}
		if s.last {
			s.locks = readLocks(r)
		}
	}
	if s.format() > 3 {
		for range r.Uvarint(position.MaxChain) {
			s.chain = append(s.chain, position.Link{From: r.Uvarint(math.MaxUint64), At: r.Varint(), Time: r.Varint()})
		}
		s.readers = r.Take(r.Count())
		s.startTimes = r.Take(r.Count())
	}
	return s, r, r.Err()
}

// saved is a subscription in a snapshot.
type saved struct {
	group, topic string
	callers      []uint64
	queues       []*queue
}

func (s saved) append(b []byte, now int64, format byte) []byte {
	w := inflight.Writer{Now: now}
	appendQueue := w.AppendFormat1
	b = packed.AppendText(packed.AppendText(b, s.group), s.topic)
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
	return b
}

func (s *saved) read(r *inflight.Reader, format byte) {
	readQueue := r.ReadFormat1
	s.topic, s.callers = r.Text(), []uint64{unknownCaller}
	if format > 1 {
		readQueue, s.callers = r.Read, make([]uint64, r.Count())
		for i := range s.callers {
			s.callers[i] = r.Uvarint(math.MaxUint64)
		}
	}
	for i, n := 0, r.Count(); i < n && r.Err() == nil; i++ {
		q := &queue{
			source: receipt.Source(r.Uvarint(uint64(receipt.Sources - 1))),
			id:     int32(r.Uvarint(entry.MaxQueues - 1)),
		}
		q.Queue = readQueue()
		if i > 0 && s.queues[i-1].compare(q.source, q.id) >= 0 {
			r.Failf("queue %d is out of order", q.id)
		}
		s.queues = append(s.queues, q)
	}
	r.Finish()
}

// state is what a snapshot has.
type state struct {
	subscriptions []saved
	members       map[string]map[string]*inflight.Member // by group and id
	losses        map[groupQueue]loss
	tallies       map[groupTopic]tally
}

// decode returns all of a snapshot, or nothing. Time 1 of the queues is wall, milliseconds since 1970.
func decode(data []byte, wall int64, crashed bool) (state, error) {
	return decodeAt(data, 1, wall, crashed)
}

// decodeAt is decode for a session in which wall is the time now.
func decodeAt(data []byte, now, wall int64, crashed bool) (state, error) {
	st := state{members: map[string]map[string]*inflight.Member{}}
	head, r, err := parseSnapshot(data)
	for err == nil && r.Left() > 0 {
		s := saved{group: r.Text()}
		if s.group == "" && head.format() > 1 {
			st.losses = readLosses(r)
			st.tallies = readTallies(r)
			err = r.Err()
			break
		}
		if st.members[s.group] == nil {
			st.members[s.group] = map[string]*inflight.Member{}
		}
		s.read(&inflight.Reader{
			Reader: r, Now: now, Age: wall - head.taken, Crashed: crashed, Members: st.members[s.group],
		}, head.format())
		st.subscriptions = append(st.subscriptions, s)
		err = cmp.Or(r.Err(), entry.ValidateGroupName(s.group), entry.ValidateTopicName(s.topic))
	}
	if err != nil {
		return state{}, err
	}
	return st, nil
}

// join adds the progress that another state of the same epoch has. known says whether a group still has offsets in a
// topic: a subscription that only the other state has may have been deleted since.
func (st *state) join(other state, known func(group, topic string) bool) {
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
	for _, q := range other.queues {
		i, found := searchQueues(s.queues, q.source, q.id)
		if !found {
			s.queues = slices.Insert(s.queues, i, &queue{source: q.source, id: q.id})
		}
		s.queues[i].Join(1, &q.Queue)
	}
}

// inFormat returns the snapshot for a node that reads no higher format than this one.
func (s *snapshot) inFormat(highest int32) []byte {
	if int32(s.format()) <= max(highest, 1) {
		return s.data
	}
	if highest >= 2 { // only the head differs
		_, r, _ := parseSnapshot(s.data)
		return seal(append(s.appendHead(nil, byte(highest)), r.Take(r.Left())...))
	}
	st, _ := decode(s.data, s.taken, false) // without subscriptions, groups go on from their committed offsets
	b := s.appendHead(nil, 1)
	for _, x := range st.subscriptions {
		b = x.append(b, 1, 1)
	}
	return seal(b)
}
