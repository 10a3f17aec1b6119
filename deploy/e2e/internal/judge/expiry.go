package judge

import (
	"slices"
	"time"
)

// Epoch is the period of one master.
type Epoch struct {
	Number int64
	ID     uint64
}

// announcement is an epoch's object in the bucket.
type announcement struct {
	Epoch
	node string
	at   time.Time
	// lateDeletions counts what its master has asked to delete when it should have known of another one.
	lateDeletions int
}

// Announce notes that the bucket has stored the object of an epoch for a node.
func (h *History) Announce(broker, node string, e Epoch) {
	defer h.lock()()
	l := h.logsOf(broker)
	l.announced = append(l.announced, &announcement{Epoch: e, node: node, at: time.Now()})
}

// CheckDeleter judges that a node asks to delete an object. It may decide by a listing of a given age. One call may be
// later still, as a process can be frozen between a decision and its call.
func (h *History) CheckDeleter(broker, node string, listingAge time.Duration) []Finding {
	defer h.lock()()
	all := h.logsOf(broker).announced
	var own *announcement
	for _, a := range all {
		if a.node == node && (own == nil || a.Number > own.Number) {
			own = a
		}
	}
	if own == nil {
		return []Finding{Findingf(DeposedDeletes, "%s deletes in %s, where it has announced no epoch", node, broker)}
	}
	i := slices.IndexFunc(all, func(a *announcement) bool {
		return a.node != node && a.Number >= own.Number && time.Since(a.at) > listingAge
	})
	if i < 0 {
		return nil
	}
	if own.lateDeletions++; own.lateDeletions == 1 {
		return nil
	}
	return []Finding{Findingf(DeposedDeletes, "%s deletes in epoch %d of %s, although %s has announced epoch %d at %s",
		node, own.Number, broker, all[i].node, all[i].Number, h.clock(all[i].at))}
}

// CheckDeleted counts an object that has left the bucket, and judges the records of a pack. lasts returns for how long
// the bucket must have a record of a topic.
func (h *History) CheckDeleted(broker, kind string, records []Record, lasts func(string) time.Duration) []Finding {
	defer h.lock()()
	h.deleted[kind]++
	for _, r := range records {
		if time.Since(r.Stored) < lasts(r.Topic) {
			return []Finding{Findingf(ExpiredEarly, "%s has lost the pack with %s of %s at %d, which must stay until %s",
				broker, r.ID, r.Topic, r.Offset, h.clock(r.Stored.Add(lasts(r.Topic))))}
		}
	}
	return nil
}
