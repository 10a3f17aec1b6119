package overload

import (
	"container/list"
	"sync/atomic"
)

// readWindow bounds the bytes of the large reads that are under way at one broker group. More would only wait for its
// link or its disk, run out of time there, and hold up the small reads. HTTP/2 has a window of the same size.
const readWindow = 8 << 20

// Source counts the reads that are under way at one broker group. So a group that hangs, or has a thin link, leaves the
// memory to the others. The zero value is ready.
type Source struct {
	small, large atomic.Int64 // count bytes.
	queued       atomic.Int32 // counts the claims in the two queues.

	// Answers.mu guards the following. Each queue has the *claim of clients of that speed.
	prompt, slow list.List
	grants       int
}

// hasRoom reports whether a large read may begin beside the bytes `others`.
func hasRoom(others, n int64) bool { return others == 0 || others+n <= readWindow }

// Reservation is the memory for one answer until that is queued. The size of an answer shows only when it is read. So a
// reader takes what Widen offers, and asks the storage for no more. If the next message is larger, the reader tries
// Ensure, and then Await. A reservation is for one goroutine at a time, and must be released.
type Reservation struct {
	share *Share
	bytes int64
	// reading is the part of the bytes that the source has yet to deliver. The source is nil between reads.
	reading int64
	source  *Source
	claim   *claim // is nil unless Await has asked for bytes that are not counted here yet.
}

// Reserve returns an empty reservation.
func (s *Share) Reserve() Reservation { return Reservation{share: s} }

// Share returns the share from which the memory comes.
func (r *Reservation) Share() *Share { return r.share }

// Bytes returns what is reserved.
func (r *Reservation) Bytes() int64 { return r.bytes }

// IsWaiting reports whether Await has made a claim that is not granted yet.
func (r *Reservation) IsWaiting() bool { return r.claim != nil && !r.claim.isGranted.Load() }

// Widen reserves up to most bytes in all, and returns Bytes. It never waits. The answer has so many bytes already, and
// the rest is read at a source. That is nil if nothing is read.
func (r *Reservation) Widen(from *Source, has, most int64) int64 {
	r.endClaim()
	s := r.share
	small, large := s.smallOffer(0), s.largeOffer()
	if from != nil {
		small = s.smallOffer(from.small.Load())
		if reading := from.large.Load(); from.queued.Load() > 0 {
			large = 0
		} else if reading > r.reading { // A read that is alone may exceed the window.
			large = min(large, (readWindow-reading)/sharePart)
		}
	}
	if n := min(most-r.bytes, max(small-r.bytes, large)); n > 0 {
		s.take(n)
		r.bytes += n
	}
	r.setReading(from, r.bytes-has)
	return r.bytes
}

// Ensure reports whether n bytes in all are reserved, and takes them if that needs no wait. They are for a read at a
// source, unless that is nil.
func (r *Reservation) Ensure(from *Source, n int64) bool {
	if r.IsWaiting() {
		return false
	}
	if r.endClaim(); n <= r.bytes {
		return true
	}
	r.setReading(nil, 0)
	if s := r.share; n > s.smallOffer(0) {
		lacksWindow := from != nil && (from.queued.Load() > 0 || !hasRoom(from.large.Load(), n))
		if lacksWindow || !s.mayOvertake() || !s.isWithinShare(s.held.Load()-r.bytes, n) || !s.answers.fits(n-r.bytes) {
			return false
		}
	}
	r.share.take(n - r.bytes)
	r.bytes = n
	r.setReading(from, n)
	return true
}

// Await gives back what is reserved, and claims n bytes for a read at a source. When they are granted, it calls
// granted, which must not block, and Ensure then succeeds. A claim that already waits keeps its place.
func (r *Reservation) Await(from *Source, n int64, granted func()) {
	if r.claim == nil {
		r.Release()
		r.claim = r.share.claim(from, n, granted)
	}
}

// Keep ends the reading, and gives back all but n bytes.
func (r *Reservation) Keep(n int64) {
	r.setReading(nil, 0)
	r.Narrow(n)
}

// Narrow gives back all but n bytes, which keep their place in the window of their source.
func (r *Reservation) Narrow(n int64) {
	if spare := r.bytes - n; spare > 0 {
		r.bytes = n
		r.setReading(r.source, min(r.reading, n))
		r.share.give(spare)
	}
}

// Release gives all back, and withdraws a claim. The reservation may be used again.
func (r *Reservation) Release() {
	r.endClaim()
	r.Keep(0)
}

func (r *Reservation) endClaim() {
	if c := r.claim; c != nil {
		if r.claim = nil; !c.withdraw() {
			r.bytes, r.reading, r.source = c.bytes, c.bytes, c.source
		}
	}
}

func (r *Reservation) setReading(from *Source, n int64) {
	was, before := r.source, r.reading
	if r.source, r.reading = from, max(n, 0); from != nil {
		r.share.answers.countAt(from, r.reading).Add(r.reading)
	}
	if was != nil {
		r.share.answers.countAt(was, before).Add(-before)
		if was.queued.Load() > 0 {
			r.share.advance()
		}
	}
}

// countAt keeps small reads apart, so that a crowd's large reads leave the small offers as they are.
func (a *Answers) countAt(from *Source, n int64) *atomic.Int64 {
	if n <= a.size/keptPart/smallPart {
		return &from.small
	}
	return &from.large
}
