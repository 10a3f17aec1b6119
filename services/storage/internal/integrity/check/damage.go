package check

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
)

// These are the values of DamagedPlace.FoundBy.
const (
	ByRecovery = "recovery"
	ByDispatch = "dispatch"
	ByScrub    = "scrub"
	ByDisk     = "disk" // the disk could not read the place
	ByRead     = "read"
	// ByConsumer is shown while a consumer is stuck at the place. The status then reports a problem.
	ByConsumer = "consumer"
)

// consumerStopTTL is how long after its last failed read a consumer counts as stopped. Clients retry sooner.
const consumerStopTTL = time.Minute

const (
	maxPlaces       = 4096 // bounds a DamageList
	listedAtEachEnd = 8    // is how many of the first and of the last places Summary lists
)

// DamagedPlace is one damaged place.
type DamagedPlace struct {
	From, To          int64  // offsets in the log; for a unit, the range of its record
	UnitName          string // "topic/queue unit N", or empty if the record is damaged
	FoundBy           string
	foundAt           time.Time
	consumerStoppedAt time.Time // when a read of a queue has last failed here
}

// covers reports whether the place is a range of the log that contains an offset.
func (p DamagedPlace) covers(offset int64) bool {
	return p.UnitName == "" && p.From <= offset && offset < p.To
}

// DamageSummary sums up a DamageList.
type DamageSummary struct {
	RecordCount, UnitCount int64
	// Places is sorted by offset. A long list has only its first and last places.
	Places []DamagedPlace
}

type placeKey struct {
	from     int64
	unitName string
}

// key identifies a unit by its name alone, since a read does not know where its record is.
func (p DamagedPlace) key() placeKey {
	if p.UnitName != "" {
		return placeKey{unitName: p.UnitName}
	}
	return placeKey{from: p.From}
}

// DamageList has the known damaged places of this node's log and queues. All methods may be called concurrently.
//
// The recovery, the dispatcher, scrubs and inspections add places. Complete scrubs, repairs and truncations remove
// them. The list is in memory, so after a restart a read or a scrub must find older damage again. Places beyond
// maxPlaces are only counted, and that count may be too high.
type DamageList struct {
	now                 func() time.Time
	mu                  sync.Mutex // guards what follows
	places              map[placeKey]DamagedPlace
	unlistedPlaceCounts DamageSummary // counts the places beyond maxPlaces
	// removalCount counts the repairs, scrubs and truncations, each of which may outdate an inspection that is under
	// way.
	removalCount      int64
	activeTruncations int // truncations that the queues have not followed yet
}

// NewDamageList makes an empty DamageList, and the gauge storage.damage.known.
func NewDamageList(m metric.Meter) (*DamageList, error) {
	b := &DamageList{now: time.Now, places: map[placeKey]DamagedPlace{}}
	set := instrument.New(m)
	set.Gauges("storage.damage.known", "{place}",
		"Damaged places of log and queues that are known and not repaired, by kind: record, unit.",
		func(observe instrument.Observe) {
			k := b.Summary()
			observe(k.RecordCount, attribute.String("kind", "record"))
			observe(k.UnitCount, attribute.String("kind", "unit"))
		})
	return b, set.Err()
}

// AddRange adds a damaged range of the log. The next valid record begins at to.
func (b *DamageList) AddRange(by string, from, to int64) {
	b.add(DamagedPlace{From: from, To: to, FoundBy: by})
}

// AddFinding adds what a scrub has found.
func (b *DamageList) AddFinding(f Finding) { b.add(placeOf(f, ByScrub)) }

func placeOf(f Finding, by string) DamagedPlace {
	p := DamagedPlace{From: f.Offset, To: f.End, FoundBy: by}
	if f.Kind != BadRecord {
		p.UnitName = f.Location()
	}
	return p
}

// covers reports whether an offset lies in a range of the log that is known to be damaged.
func (b *DamageList) covers(offset int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range b.places {
		if p.covers(offset) {
			return true
		}
	}
	return false
}

// recordConsumerStop records that a consumer is stuck at a unit or its record. It returns false for unknown damage.
func (b *DamageList) recordConsumerStop(unit string, offset int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for k, p := range b.places {
		if p.UnitName == unit || p.covers(offset) {
			p.consumerStoppedAt = b.now()
			b.places[k] = p
			return true
		}
	}
	return false
}

// currentRemovalCount is read before an inspection, for addUnlessOutdated.
func (b *DamageList) currentRemovalCount() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.removalCount
}

// addUnlessOutdated reports whether it has added a place. It leaves out one that is known, and one that may have been
// repaired or truncated during the inspection: the next read meets that again if it is still there.
func (b *DamageList) addUnlessOutdated(p DamagedPlace, version int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, known := b.places[p.key()]; known || len(b.places) >= maxPlaces || b.activeTruncations > 0 || b.removalCount != version {
		return false
	}
	p.foundAt = b.now()
	b.places[p.key()] = p
	return true
}

// BeginTruncation keeps the findings of reads out until end is called, as log and queues disagree meanwhile.
func (b *DamageList) BeginTruncation() (end func()) {
	count := func(n int) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.activeTruncations += n
		b.removalCount++
	}
	count(1)
	return func() { count(-1) }
}

func (b *DamageList) add(p DamagedPlace) {
	b.mu.Lock()
	defer b.mu.Unlock()
	k := p.key()
	if old, known := b.places[k]; known || len(b.places) < maxPlaces {
		p.foundAt = b.now()
		if known {
			p.FoundBy, p.consumerStoppedAt = old.FoundBy, old.consumerStoppedAt
		}
		b.places[k] = p
		return
	}
	b.unlistedPlaceCounts.countPlace(p)
}

func (k *DamageSummary) countPlace(p DamagedPlace) {
	if p.UnitName == "" {
		k.RecordCount++
	} else {
		k.UnitCount++
	}
}

// RemoveStale removes the places in [from, to) that a complete scrub, which began at since, has not found again.
func (b *DamageList) RemoveStale(from, to int64, since time.Time) {
	b.remove(func(p DamagedPlace) bool { return p.From >= from && p.From < to && p.foundAt.Before(since) })
}

// RemoveRepaired removes the places in [from, to).
func (b *DamageList) RemoveRepaired(from, to int64) {
	b.remove(func(p DamagedPlace) bool { return p.From >= from && p.From < to })
}

// RemoveFromOffset removes the places from offset from on, where the log now ends.
func (b *DamageList) RemoveFromOffset(from int64) {
	b.remove(func(p DamagedPlace) bool { return p.From >= from })
}

func (b *DamageList) remove(gone func(DamagedPlace) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.removalCount++
	maps.DeleteFunc(b.places, func(_ placeKey, p DamagedPlace) bool { return gone(p) })
	if len(b.places) < maxPlaces/2 {
		b.unlistedPlaceCounts = DamageSummary{} // The counted places have room when they are found again.
	}
}

// Summary returns the known damage.
func (b *DamageList) Summary() DamageSummary {
	b.mu.Lock()
	defer b.mu.Unlock()
	k := DamageSummary{RecordCount: b.unlistedPlaceCounts.RecordCount, UnitCount: b.unlistedPlaceCounts.UnitCount}
	for _, p := range b.places {
		k.countPlace(p)
		if !p.consumerStoppedAt.IsZero() && b.now().Sub(p.consumerStoppedAt) < consumerStopTTL {
			p.FoundBy = ByConsumer
		}
		k.Places = append(k.Places, p)
	}
	slices.SortFunc(k.Places, func(a, b DamagedPlace) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.UnitName, b.UnitName))
	})
	if n := len(k.Places); n > 2*listedAtEachEnd {
		i := slices.IndexFunc(k.Places[:n-listedAtEachEnd], func(p DamagedPlace) bool { return p.FoundBy == ByConsumer })
		if i >= listedAtEachEnd {
			k.Places[listedAtEachEnd-1] = k.Places[i] // The status must show that a consumer is stopped.
		}
		k.Places = slices.Delete(k.Places, listedAtEachEnd, n-listedAtEachEnd)
	}
	return k
}
