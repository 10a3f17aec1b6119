package inflight

// MessageState is where a message stands. The numbers match the proto's MessageState.
type MessageState uint8

// The states of a message.
const (
	Waiting MessageState = iota + 1
	Held
	Postponed
	Due
	Moving
	Finished
)

// MessageProgress is how far the group has got with a message.
type MessageProgress struct {
	State         MessageState
	Attempts      int32 // the number of deliveries
	Failures      int32 // the deliveries that have ended, and count toward the limit
	MaxAttempts   int32 // the limit of its latest delivery; 0: no limit, or unknown
	Holder        string
	DueIn         int64
	IsAutoRenewed bool // the holder's calls prolong DueIn
}

// Progress describes the message at an offset. It changes nothing.
func (q *Queue) Progress(now, offset int64) MessageProgress {
	i, open := q.findEntry(offset)
	switch {
	case offset >= q.next:
		return MessageProgress{State: Waiting}
	case !open:
		return MessageProgress{State: Finished}
	}
	e := &q.openEntries[i]
	p := MessageProgress{State: Due, Attempts: e.attempts, Failures: e.failures(now)}
	if l := e.lease; l != nil {
		p.MaxAttempts = l.MaxAttempts
		if l.Member != nil {
			p.Holder = l.Member.ID
		}
	}
	if e.phase == due || e.deadline() <= now {
		return p
	}
	switch p.DueIn = e.deadline() - now; e.phase {
	case moving:
		p.State = Moving
	case postponed:
		p.State = Postponed
	default:
		p.State, p.IsAutoRenewed = Held, e.lease.autoRenews() && !e.lease.Member.HasLeft
	}
	return p
}

func (e *entry) failures(now int64) int32 {
	n := e.attempts - e.excusedTries
	if e.phase == sent && e.deadline() > now { // the latest attempt is still running
		n--
	}
	return max(n, 0)
}

// MostFailedOffset returns the lowest of the open offsets that have failed most often, and false if none has failed.
func (q *Queue) MostFailedOffset(now int64) (offset int64, _ bool) {
	var most int32
	for i := range q.openEntries {
		if n := q.openEntries[i].failures(now); n > most {
			offset, most = q.openEntries[i].offset, n
		}
	}
	return offset, most > 0
}
