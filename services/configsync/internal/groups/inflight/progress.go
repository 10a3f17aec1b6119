package inflight

// State is where a message stands. The numbers match the proto's MessageState.
type State uint8

// The states of a message.
const (
	Waiting State = iota + 1
	Held
	Postponed
	Due
	Moving
	Finished
)

// Progress is how far the group has got with a message.
type Progress struct {
	State         State
	Attempts      int32 // the number of deliveries
	Failures      int32 // the deliveries that have ended, and count toward the limit
	MaxAttempts   int32 // the limit of its latest delivery; 0: no limit, or unknown
	Holder        string
	DueIn         int64
	IsAutoRenewed bool // the holder's calls prolong DueIn
}

// Progress describes the message at an offset. It changes nothing.
func (q *Queue) Progress(now, offset int64) Progress {
	i, open := q.search(offset)
	switch {
	case offset >= q.next:
		return Progress{State: Waiting}
	case !open:
		return Progress{State: Finished}
	}
	e := &q.open[i]
	p := Progress{State: Due, Attempts: e.attempts, Failures: e.failures(now)}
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
		p.State, p.IsAutoRenewed = Held, e.lease.autoRenews() && !e.lease.Member.Left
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
	for i := range q.open {
		if n := q.open[i].failures(now); n > most {
			offset, most = q.open[i].offset, n
		}
	}
	return offset, most > 0
}
