package inflight

import "slices"

// appendRun adds an offset to the last run where it fits.
func appendRun(runs []Run, e *entry, action Action) []Run {
	r := Run{Offset: e.offset, Count: 1, Attempts: e.attempts, Action: action, Delivery: e.lease.Delivery}
	if e.phase == sent {
		r.Attempts--
	}
	if n := len(runs) - 1; n >= 0 {
		if l := &runs[n]; l.Offset+int64(l.Count) == r.Offset && l.Attempts == r.Attempts && l.Action == action &&
			l.Delivery == r.Delivery {
			l.Count++
			return runs
		}
	}
	return append(runs, r)
}

// Repeat returns what an earlier request with the same attempt id still holds, with the same delivery and count.
// In an ordered queue that ends at the first message which it does not hold.
func (q *Queue) Repeat(now int64, attempt uint64) (runs []Run) {
	for i := 0; attempt != 0 && i < len(q.open); i++ {
		e := &q.open[i]
		switch held := e.lease != nil && e.lease.Attempt == attempt && e.deadline() > now; {
		case held && e.phase == sent:
			e.until = now + e.lease.Invisible
		case held && e.phase < moving:
			e.phase, e.until = repeated, now+Unconfirmed
		case q.ordered:
			return runs
		default:
			continue
		}
		runs = appendRun(runs, e, Deliver)
	}
	return runs
}

// Take leases up to room offsets: those that are due again, and new ones. With spill, failed messages go to the
// retry topic while more than half of MaxOpen are open.
func (q *Queue) Take(now int64, l *Lease, room int, spill bool) (runs []Run) {
	if ordered := l.Ordered || q.ordered && len(q.open) > 0; ordered != q.ordered {
		q.ordered, q.due = ordered, 0
	}
	if q.Due(l.MaxOpen) > now {
		return nil
	}
	if q.ordered {
		runs, room = q.retakeInOrder(now, l, room)
	} else {
		runs, room = q.retake(now, l, room, spill)
	}
	if n := min(room, q.fresh(l.MaxOpen)); n > 0 {
		runs = append(runs, Run{ //nolint:gosec // n is at most MaxOpen
			Offset: q.next, Count: int32(n), Action: Deliver, Delivery: l.Delivery, ScanEnd: q.end,
		})
		q.open = slices.Grow(q.open, n)
		for range n {
			q.add(now, l, q.next)
		}
	}
	return runs
}

func (q *Queue) add(now int64, l *Lease, offset int64) {
	q.open = append(q.open, entry{offset: offset, until: now + Unconfirmed, lease: l})
	q.next, q.due = offset+1, min(q.due, now+Unconfirmed)
}

func (l *Lease) exhausts(e *entry) bool { return l.MaxAttempts > 0 && e.attempts >= l.MaxAttempts }

func (l *Lease) give(now int64, runs []Run, e *entry, action Action) []Run {
	if e.lease, e.until, e.phase = l, now+Unconfirmed, leased; action != Deliver {
		e.phase = moving
	}
	return appendRun(runs, e, action)
}

// retake leases what is due. It leaves half of the room to new messages, which failing ones must not keep out.
func (q *Queue) retake(now int64, l *Lease, room int, spill bool) (runs []Run, left int) {
	if q.due > now {
		return nil, room
	}
	reserved := room / 2
	if q.newFirst = !q.newFirst; q.newFirst {
		reserved = room - reserved
	}
	reserved = min(reserved, q.fresh(l.MaxOpen))
	crowded, due := spill && len(q.open) > int(l.MaxOpen/2), int64(Never)
	for i := 0; i < len(q.open) && q.open[i].offset < q.end; i++ {
		e := &q.open[i]
		if at := e.deadline(); at > now {
			due = min(due, at)
			continue
		}
		if room == reserved {
			return runs, room
		}
		action := Deliver
		if l.exhausts(e) {
			action = DeadLetter
		} else if crowded && e.attempts > 0 && e.phase != moving { // after a move that failed it is delivered
			action = Retry
		}
		runs = l.give(now, runs, e, action)
		room, due = room-1, min(due, e.until)
	}
	q.due = due
	return runs, room
}

// retakeInOrder leases from the first unfinished offset on, and nothing while any is held. Nothing passes a message
// that is on its way to the dead letters.
func (q *Queue) retakeInOrder(now int64, l *Lease, room int) (runs []Run, left int) {
	if q.due = 0; q.next > q.end {
		q.due = Never
	}
	for i := range q.open {
		q.due = max(q.due, q.open[i].deadline())
	}
	if q.due > now {
		return nil, 0
	}
	for i := range q.open {
		e := &q.open[i]
		e.lease = nil // a new delivery ends all older ones
		switch {
		case room == 0:
		case !l.exhausts(e):
			runs, room = l.give(now, runs, e, Deliver), room-1
		case i == 0:
			runs, room = l.give(now, runs, e, DeadLetter), 0
		default:
			room = 0
		}
	}
	return runs, room
}

// Skip takes the result of a filter over [from, to): matches, ascending and within that range, pass it. The other
// offsets of the delivery are finished. Where the range reaches beyond Next, the delivery gets the matches there, and
// the rest is finished too. Skip returns the matches that the delivery holds.
func (q *Queue) Skip(now int64, delivery uint64, from, to int64, matches []int64) (held []int64) {
	var l *Lease
	first, _ := q.search(from)
	last, _ := q.search(to)
	kept := first
	for _, e := range q.open[first:last] {
		if e.of(delivery) {
			l = e.lease
			if _, match := slices.BinarySearch(matches, e.offset); !match {
				continue
			}
			held = append(held, e.offset)
		}
		q.open[kept] = e
		kept++
	}
	q.remove(kept, last)
	if l == nil {
		return nil
	}
	to = min(to, q.end)
	for _, offset := range matches {
		switch {
		case offset < q.next || offset >= to:
		case len(q.open) >= int(l.MaxOpen):
			to = offset
		default:
			q.add(now, l, offset)
			held = append(held, offset)
		}
	}
	q.next = max(q.next, to)
	return held
}
