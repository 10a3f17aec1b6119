package inflight

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/tandemlog/tandem/pkg/packed"
)

// Flags of a saved offset; its phase stands above them.
const (
	hasLease    = 1 << iota
	newDelivery // another one than the last that was written
	hasHistory  // excused attempts and the level of suspicion follow
	isCounted
	phaseShift = iota
)

// Bounds of saved offsets and times, so that nothing overflows.
const maxSaved, maxLeft = 1 << 61, 1 << 40

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(max(n, 0)))
	}
	return b
}

// bits returns a number that has the first argument as its lowest bit.
func bits(all ...bool) (n int64) {
	for i, set := range all {
		if set {
			n |= 1 << i
		}
	}
	return n
}

// Writer writes the queues of one subscription as ../coordinator/FORMAT.md says.
type Writer struct {
	Now     int64
	members map[*Member]int64
}

// Append appends the state of q.
func (w *Writer) Append(b []byte, q *Queue) []byte {
	b = binary.AppendUvarint(appendNumbers(b, int64(q.resetEpoch), q.next, bits(q.ordered)), q.latest)
	b = appendNumbers(b, q.hold-w.Now, int64(q.voided), int64(len(q.open)))
	var from int64
	var last *Lease
	for i := range q.open {
		e := &q.open[i]
		left := e.until - w.Now
		if e.phase == due || e.deadline() <= w.Now {
			left = 0
		} else if e.phase == sent {
			left = max(left, 1)
		}
		changed, history := e.lease != nil && e.lease != last, e.excused > 0 || e.suspicion > 0
		flags := bits(e.lease != nil, changed, history, e.counted) | int64(e.phase)<<phaseShift
		b, from = appendNumbers(b, e.offset-from, int64(e.attempts), left, flags), e.offset+1
		if history {
			b = appendNumbers(b, int64(e.excused), int64(e.suspicion))
		}
		if changed {
			b, last = w.appendLease(b, e.lease), e.lease
		}
	}
	return b
}

func (w *Writer) appendLease(b []byte, l *Lease) []byte {
	flags := bits(l.held > 0, l.Ordered, l.reported, l.begun, l.couldNotReport, l.uncertainSince > 0, l.arriveBy > 0)
	b = appendNumbers(binary.AppendUvarint(b, l.Delivery), flags)
	if l.held == 0 {
		return b
	}
	b = appendNumbers(binary.AppendUvarint(b, l.Attempt), l.Invisible, l.Timeout, int64(l.MaxAttempts),
		int64(l.suspicion), int64(l.sent), int64(l.acknowledged), w.Now-l.idleSince(), l.arriveBy-w.Now)
	m := l.Member
	if number, known := w.members[m]; known || m == nil {
		return appendNumbers(b, number)
	}
	if w.members == nil {
		w.members = map[*Member]int64{}
	}
	w.members[m] = int64(len(w.members) + 1)
	return appendNumbers(packed.AppendText(appendNumbers(b, w.members[m]), m.ID), w.Now-m.Seen, bits(m.Left))
}

// Reader reads the queues of one subscription. Errors are in the packed reader.
type Reader struct {
	*packed.Reader
	Now, Age int64 // Age is the time since the snapshot
	// Crashed says that the snapshot may not be the last state of its coordinator.
	Crashed bool
	// Members holds the group's members by id; the reader adds to them.
	Members map[string]*Member

	numbered []*Member
	leases   map[uint64]*Lease
}

func (r *Reader) number(limit uint64) int64 { return int64(r.Uvarint(limit)) }

func (r *Reader) count() int32 { return int32(r.Uvarint(math.MaxInt32 - 1)) }

func (r *Reader) suspicion() uint8 { return uint8(r.Uvarint(isolated)) }

// remaining returns when a time ends of which so much was left at the snapshot.
func (r *Reader) remaining(left int64) int64 { return r.Now + max(0, left-max(r.Age, 0)) }

func (r *Reader) head() Queue {
	return Queue{
		resetEpoch: uint32(r.number(math.MaxUint32)), next: r.number(maxSaved), ordered: r.number(1) == 1,
	}
}

// push adds an open offset that was read.
func (r *Reader) push(q *Queue, e entry) {
	if e.offset >= q.next {
		r.Failf("open offset %d is not below next, %d", e.offset, q.next)
	}
	q.open = append(q.open, e)
	if e.phase == due {
		q.enter(&e)
	}
}

// Read reads what Append wrote. Finish follows the last queue.
func (r *Reader) Read() Queue {
	q := r.head()
	q.latest = r.Uvarint(math.MaxUint64)
	q.hold, q.voided = r.remaining(r.number(maxLeft)), int(r.count())
	var lease *Lease
	for n, from := r.Count(), int64(0); n > 0 && r.Err() == nil; n-- {
		e := entry{offset: from + r.number(maxSaved), attempts: r.count()}
		left, flags := r.number(maxLeft), r.number(uint64(due+1)<<phaseShift-1)
		from, e.until = e.offset+1, r.remaining(left)
		e.phase, e.counted = phase(flags>>phaseShift), flags&isCounted != 0
		if flags&hasHistory != 0 {
			e.excused, e.suspicion = min(r.count(), e.attempts), r.suspicion()
		}
		if flags&newDelivery != 0 {
			lease = r.lease()
		}
		if flags&hasLease != 0 {
			e.lease = lease
		}
		if e.phase <= sent && e.lease == nil {
			r.Failf("open offset %d is held without a lease", e.offset)
			break
		}
		if e.held() {
			r.resume(&e, left > 0)
		}
		r.push(&q, e)
	}
	return q
}

// resume gives a member time to report about a message that it holds, which it could not while no coordinator led.
func (r *Reader) resume(e *entry, running bool) {
	l := e.lease
	l.held++
	if !running {
		return
	}
	l.couldNotReport = l.couldNotReport || e.phase == sent && !l.renewed() && e.until == r.Now
	e.until = max(e.until, r.Now+Grace)
}

func (r *Reader) lease() *Lease {
	l := &Lease{Delivery: r.Uvarint(math.MaxUint64)}
	flags := r.number(1<<7 - 1)
	set := func(bit int) bool { return flags>>bit&1 == 1 }
	l.Ordered, l.reported, l.begun, l.couldNotReport = set(1), set(2), set(3), set(4)
	if set(0) {
		l.Attempt, l.Invisible, l.Timeout = r.Uvarint(math.MaxUint64), r.number(maxLeft), r.number(maxSaved)
		l.MaxAttempts, l.suspicion, l.sent, l.acknowledged = r.count(), r.suspicion(), r.count(), r.count()
		l.active = r.Now - r.number(maxLeft) - max(r.Age, 0)
		if left := r.number(maxLeft); set(6) {
			l.arriveBy = max(r.remaining(left), r.Now+Unconfirmed)
		}
		if set(5) || r.Crashed {
			l.uncertainSince, l.staysUncertain = r.Now, set(5)
		}
		if l.Member = r.member(); l.Member == nil {
			l.Timeout = 0
		}
	}
	if r.leases == nil {
		r.leases = map[uint64]*Lease{}
	}
	r.leases[l.Delivery] = cmp.Or(r.leases[l.Delivery], l)
	return r.leases[l.Delivery]
}

// member reads a member. The time without a coordinator does not count as its silence.
func (r *Reader) member() *Member {
	switch n := r.Uvarint(uint64(len(r.numbered) + 1)); {
	case n == 0:
		return nil
	case n <= uint64(len(r.numbered)):
		return r.numbered[n-1]
	}
	m := &Member{ID: r.Text(), Seen: r.Now - r.number(maxLeft), Left: r.number(1) == 1, progress: -maxLeft}
	if same := r.Members[m.ID]; same != nil && !m.Left && same.Seen == m.Seen {
		m = same
	} else if !m.Left && (same == nil || same.Seen < m.Seen) { // else it was forgotten, and has come back since
		r.Members[m.ID] = m
	}
	r.numbered = append(r.numbered, m)
	return m
}

// Finish hands the leases that were read to their members, the oldest first.
func (r *Reader) Finish() {
	for _, delivery := range slices.Sorted(maps.Keys(r.leases)) {
		l := r.leases[delivery]
		held := l.held
		for l.held = 0; l.held < held; {
			l.hold()
		}
	}
}
