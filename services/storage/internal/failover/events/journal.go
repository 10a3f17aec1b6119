package events

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
)

// maxMajor bounds the changes of the master and the truncations that are kept, and maxMinor all other events.
const maxMajor, maxMinor = 10_000, 2_000

func isChange(e *storagev1.Event) bool {
	return storagev1.EventKind_EVENT_KIND_ELECTION <= e.GetKind() && e.GetKind() <= storagev1.EventKind_EVENT_KIND_START
}

func isMajor(e *storagev1.Event) bool {
	return isChange(e) || e.GetKind() == storagev1.EventKind_EVENT_KIND_TRUNCATION
}

// entry is an event with the number under which this process has got it.
type entry struct {
	event  *storagev1.Event
	number int64
}

// Journal has the newest events of a broker group. All methods may be called concurrently, and none waits for I/O.
type Journal struct {
	address   string // of this node
	processID uint64
	// These wake the File after any new event, and after a major one.
	changed, majorAdded syncx.Wakeup

	mu           sync.Mutex // guards the following
	major, minor []entry    // sorted by id
	count        int64      // the number of the last entry
	grown        syncx.Broadcast
}

// NewJournal makes an empty journal for the node with this address.
func NewJournal(address string) *Journal {
	return &Journal{address: address, processID: rand.Uint64(), changed: syncx.NewWakeup(), majorAdded: syncx.NewWakeup()}
}

// record gives a new event its time and id, and adds it.
func (j *Journal) record(at time.Time, e *storagev1.Event) {
	e.Id, e.Time = fmt.Sprintf("%016x%08x", max(at.UnixNano(), 0), rand.Uint32()), timestamppb.New(at)
	j.add(e)
}

// add takes the events that are new, and removes the oldest beyond the limits. Nobody may change the events afterwards.
func (j *Journal) add(events ...*storagev1.Event) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range events {
		list, limit := &j.minor, maxMinor
		if isMajor(e) {
			list, limit = &j.major, maxMajor
		}
		i, known := slices.BinarySearchFunc(*list, e.GetId(),
			func(have entry, id string) int { return cmp.Compare(have.event.GetId(), id) })
		if known || i == 0 && len(*list) == limit {
			continue
		}
		j.count++
		*list = slices.Insert(*list, i, entry{e, j.count})
		*list = (*list)[max(0, len(*list)-limit):]
		j.grown.Fire()
		j.changed.Send()
		if isMajor(e) {
			j.majorAdded.Send()
		}
	}
}

// entries returns a copy of all entries, and a channel that is closed when there is another one.
func (j *Journal) entries() ([]entry, <-chan struct{}) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Concat(j.major, j.minor), j.grown.Next()
}

func eventsOf(entries []entry) []*storagev1.Event {
	events := make([]*storagev1.Event, len(entries))
	for i, e := range entries {
		events[i] = e.event
	}
	return events
}

// List returns the newest events that match, the newest first. They must not be changed.
func (j *Journal) List(req *storagev1.ListEventsRequest) []*storagev1.Event {
	entries, _ := j.entries()
	truncated := map[uint64]int64{} // by the id of the epoch
	var found []*storagev1.Event
	for _, e := range eventsOf(entries) {
		if e.GetCause() == mastership.CauseDiverged {
			truncated[e.GetEpochId()] = max(truncated[e.GetEpochId()], e.GetTruncatedBytes())
		}
		if matches(req, e) {
			found = append(found, e)
		}
	}
	slices.SortFunc(found, func(a, b *storagev1.Event) int { return cmp.Compare(b.GetId(), a.GetId()) })
	if most := int(req.GetMaxEvents()); most > 0 {
		found = found[:min(len(found), most)]
	}
	for i, e := range found {
		if bytes := truncated[e.GetEpochId()]; bytes > 0 && isChange(e) {
			found[i] = proto.CloneOf(e)
			found[i].TruncatedBytes = bytes
		}
	}
	return found
}

func matches(req *storagev1.ListEventsRequest, e *storagev1.Event) bool {
	switch at := e.GetTime().AsTime(); {
	case req.GetSince() != nil && at.Before(req.GetSince().AsTime()),
		req.GetUntil() != nil && at.After(req.GetUntil().AsTime()),
		req.GetBeforeId() != "" && e.GetId() >= req.GetBeforeId():
		return false
	}
	return len(req.GetKinds()) == 0 || slices.Contains(req.GetKinds(), e.GetKind())
}
