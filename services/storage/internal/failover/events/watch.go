package events

import (
	"cmp"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
)

// lagLooks is the number of looks within which a slave that is in sync gets what the master has written.
const lagLooks = 3

// Look is what a master shows at one moment.
type Look struct {
	At    time.Time
	Epoch int64
	End   int64 // of the log
	// Obstacle is the reason why the master confirms no sends, or "".
	Obstacle string
	Slaves   []replication.SlaveStatus
}

// Watcher records the changes between the looks at a master, which come once a second. A node needs a new one each
// time that it becomes the master. It is not safe for concurrent use.
type Watcher struct {
	journal *Journal
	sends   trouble
	slaves  map[string]*trouble // by address; a slave is added when it is first in sync
	ends    [lagLooks]int64     // the ends of the log at the last looks, the oldest first
}

// trouble is something that is wrong from time to time. It is zero while all is well.
type trouble struct {
	cause    string
	since    time.Time
	recorded bool
}

// observe takes the cause of a look, or "". A trouble is recorded at its second look, because each change of the
// master breaks links and refuses sends for a moment. A trouble that was recorded is returned when it has ended.
func (t *trouble) observe(cause string, at time.Time) (begins bool, ended trouble) {
	switch {
	case cause == "":
		if t.recorded {
			ended = *t
		}
		*t = trouble{}
	case t.since.IsZero():
		t.since = at
	case !t.recorded:
		t.cause, t.recorded, begins = cause, true, true
	}
	return begins, ended
}

// NewWatcher makes a Watcher that records in j.
func NewWatcher(j *Journal) *Watcher { return &Watcher{journal: j} }

// Observe takes the next look.
func (w *Watcher) Observe(l Look) {
	w.observeSends(l)
	slaves := map[string]*trouble{}
	for _, s := range l.Slaves {
		if t := w.observeSlave(l, s); t != nil {
			slaves[s.Address] = t
		}
	}
	w.slaves = slaves
	w.ends = [lagLooks]int64(append(w.ends[1:], l.End))
}

func (w *Watcher) observeSends(l Look) {
	e := &storagev1.Event{Node: w.journal.address, Epoch: l.Epoch}
	switch begins, ended := w.sends.observe(l.Obstacle, l.At); {
	case begins:
		e.Kind, e.Cause = storagev1.EventKind_EVENT_KIND_SENDS_STOPPED, l.Obstacle
		w.journal.record(w.sends.since, e)
	case ended.recorded:
		e.Kind, e.Cause = storagev1.EventKind_EVENT_KIND_SENDS_RESUMED, ended.cause
		e.Pause = between(ended.since, l.At)
		w.journal.record(l.At, e)
	}
}

// observeSlave returns the state of a slave, or nil if it has not been in sync yet.
func (w *Watcher) observeSlave(l Look, s replication.SlaveStatus) *trouble {
	cause, known := w.causeOf(s), w.slaves[s.Address]
	if known == nil && cause != "" {
		return nil
	}
	t, e := cmp.Or(known, &trouble{}), &storagev1.Event{Node: s.Address, Epoch: l.Epoch}
	switch begins, ended := t.observe(cause, l.At); {
	case begins:
		e.Kind, e.Cause = storagev1.EventKind_EVENT_KIND_SLAVE_BEHIND, cause
		w.journal.record(t.since, e)
	case ended.recorded, known == nil:
		e.Kind, e.TimeBehind = storagev1.EventKind_EVENT_KIND_SLAVE_IN_SYNC, between(ended.since, l.At)
		w.journal.record(l.At, e)
	}
	return t
}

// causeOf returns why a slave is not in sync, or "". The link's own state allows a lag of hundreds of megabytes.
func (w *Watcher) causeOf(s replication.SlaveStatus) string {
	switch {
	case s.State == replication.LinkDisconnected, s.State == replication.LinkConnecting:
		return "DISCONNECTED"
	case s.State != replication.LinkInSync, s.LagBytes > 0 && s.Acked < w.ends[0]:
		return "LAGGING"
	}
	return ""
}
