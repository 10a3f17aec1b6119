package damage

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
)

// What has found a damage.
const (
	ByRecovery = "recovery"
	ByDispatch = "dispatch"
	ByScrub    = "scrub"
	ByDisk     = "disk" // which could not read the place
	ByRead     = "read"
	// ByConsumer replaces the finder while reads of a queue fail at the place. That makes the damage a problem in the
	// status, where it is otherwise a note.
	ByConsumer = "consumer"
)

// stopLasts is how long after its last failed read a consumer counts as stopped. Clients retry sooner.
const stopLasts = time.Minute

const (
	most = 4096 // places in a Registry
	ends = 8    // places that Known lists from either end
)

// Place is one damaged place.
type Place struct {
	From, To int64  // offsets in the log; for a unit, the range of its record
	Unit     string // topic/queue unit N; empty: the record is damaged
	By       string // what has found it first
	at       time.Time
	stopped  time.Time // when a read of a queue has last failed here
}

// covers reports whether the place is a stretch of the log that contains an offset.
func (p Place) covers(offset int64) bool { return p.Unit == "" && p.From <= offset && offset < p.To }

// Known sums up a Registry.
type Known struct {
	Records, Units int64
	// Places by offset: all, or the first ones and the last ones.
	Places []Place
}

type key struct {
	from int64
	unit string
}

// key identifies a unit by its name alone, since a read does not know where its record is.
func (p Place) key() key {
	if p.Unit != "" {
		return key{unit: p.Unit}
	}
	return key{from: p.From}
}

// Registry holds the known damage. All methods may be called concurrently.
type Registry struct {
	now    func() time.Time
	mu     sync.Mutex // guards what follows
	places map[key]Place
	more   Known // counts the places beyond most
	// removals counts the repairs, scrubs and truncations, each of which may outdate an inspection that is under way.
	removals   int64
	truncating int // truncations that the queues have not followed yet
}

// NewRegistry makes an empty Registry. The instrument of this package is storage.damage.known ({place}, kind record or unit), a gauge.
func NewRegistry(m metric.Meter) (*Registry, error) {
	b := &Registry{now: time.Now, places: map[key]Place{}}
	set := instrument.New(m)
	set.Gauges("storage.damage.known", "{place}",
		"Damaged places of log and queues that are known and not repaired, by kind: record, unit.",
		func(observe instrument.Observe) {
			k := b.Known()
			observe(k.Records, attribute.String("kind", "record"))
			observe(k.Units, attribute.String("kind", "unit"))
		})
	return b, set.Err()
}

// Record enters a stretch of the log that begins with no sound record; a sound one begins at to.
func (b *Registry) Record(by string, from, to int64) { b.enter(Place{From: from, To: to, By: by}) }

// Found enters what a scrub has found.
func (b *Registry) Found(f check.Finding) { b.enter(placeOf(f, ByScrub)) }

func placeOf(f check.Finding, by string) Place {
	p := Place{From: f.Offset, To: f.End, By: by}
	if f.Kind != check.BadRecord {
		p.Unit = f.Place()
	}
	return p
}

// covers reports whether an offset lies in a stretch of the log that is known to be damaged.
func (b *Registry) covers(offset int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range b.places {
		if p.covers(offset) {
			return true
		}
	}
	return false
}

// noteStop notes that a consumer stops at a unit or at its record, and reports whether one of them is known damage.
func (b *Registry) noteStop(unit string, offset int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for k, p := range b.places {
		if p.Unit == unit || p.covers(offset) {
			p.stopped = b.now()
			b.places[k] = p
			return true
		}
	}
	return false
}

// version is taken before an inspection, for enterInspected.
func (b *Registry) version() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.removals
}

// enterInspected reports whether it has entered a place. It leaves out one that is known, and one that may have been
// repaired or truncated during the inspection: the next read meets that again if it is still there.
func (b *Registry) enterInspected(p Place, version int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, known := b.places[p.key()]; known || len(b.places) >= most || b.truncating > 0 || b.removals != version {
		return false
	}
	p.at = b.now()
	b.places[p.key()] = p
	return true
}

// BeginTruncation keeps the findings of reads out until end is called, as log and queues disagree meanwhile.
func (b *Registry) BeginTruncation() (end func()) {
	count := func(n int) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.truncating += n
		b.removals++
	}
	count(1)
	return func() { count(-1) }
}

func (b *Registry) enter(p Place) {
	b.mu.Lock()
	defer b.mu.Unlock()
	k := p.key()
	if old, known := b.places[k]; known || len(b.places) < most {
		p.at = b.now()
		if known {
			p.By, p.stopped = old.By, old.stopped
		}
		b.places[k] = p
		return
	}
	b.more.count(p)
}

func (k *Known) count(p Place) {
	if p.Unit == "" {
		k.Records++
	} else {
		k.Units++
	}
}

// Clear removes the places in [from, to) that were not found since then, when a full scan of that range began.
func (b *Registry) Clear(from, to int64, since time.Time) {
	b.remove(func(p Place) bool { return p.From >= from && p.From < to && p.at.Before(since) })
}

// Repaired removes the places in [from, to).
func (b *Registry) Repaired(from, to int64) {
	b.remove(func(p Place) bool { return p.From >= from && p.From < to })
}

// Truncated removes the places from offset from on, where the log now ends.
func (b *Registry) Truncated(from int64) { b.remove(func(p Place) bool { return p.From >= from }) }

func (b *Registry) remove(gone func(Place) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.removals++
	maps.DeleteFunc(b.places, func(_ key, p Place) bool { return gone(p) })
	if len(b.places) < most/2 {
		b.more = Known{} // there is room when they are found again
	}
}

// Known returns the known damage.
func (b *Registry) Known() Known {
	b.mu.Lock()
	defer b.mu.Unlock()
	k := Known{Records: b.more.Records, Units: b.more.Units}
	for _, p := range b.places {
		k.count(p)
		if !p.stopped.IsZero() && b.now().Sub(p.stopped) < stopLasts {
			p.By = ByConsumer
		}
		k.Places = append(k.Places, p)
	}
	slices.SortFunc(k.Places, func(a, b Place) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.Unit, b.Unit)) })
	if n := len(k.Places); n > 2*ends {
		if i := slices.IndexFunc(k.Places[:n-ends], func(p Place) bool { return p.By == ByConsumer }); i >= ends {
			k.Places[ends-1] = k.Places[i] // The status must show that a consumer is stopped.
		}
		k.Places = slices.Delete(k.Places, ends, n-ends)
	}
	return k
}
