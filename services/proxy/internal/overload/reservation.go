package overload

import "sync/atomic"

// Source counts what the reads at one broker group have reserved. The more that is, the less further reads are offered,
// so a group that hangs leaves memory to the others. The zero value is ready.
type Source struct{ reserved atomic.Int64 }

// Reservation is the memory for one answer until that is queued. The size of an answer shows only when it is read. So a
// reader takes what Widen offers, and asks the storage for no more. If the next message is larger, the reader tries
// Ensure, and then Await. A reservation is for one goroutine at a time, and must be released.
type Reservation struct {
	share  *Share
	bytes  int64
	source *Source // is nil until Widen, and then counts the bytes too.
	claim  *claim  // is nil unless Await has asked for bytes that are not counted here yet.
}

// Reserve returns an empty reservation.
func (s *Share) Reserve() Reservation { return Reservation{share: s} }

// Share returns the share from which the memory comes.
func (r *Reservation) Share() *Share { return r.share }

// Bytes returns what is reserved.
func (r *Reservation) Bytes() int64 { return r.bytes }

// Widen reserves up to most bytes in all for a read at a source, and returns Bytes. It never waits.
func (r *Reservation) Widen(from *Source, most int64) int64 {
	if r.source == nil {
		r.source = from
		from.reserved.Add(r.bytes)
	}
	if n := min(most-r.bytes, r.share.offer(from.reserved.Load())); n > 0 {
		r.share.take(n)
		r.count(n)
	}
	return r.bytes
}

// Ensure reports whether n bytes in all are reserved, and takes them if that needs no wait.
func (r *Reservation) Ensure(n int64) bool {
	if r.claim != nil && !r.claim.isGranted.Load() {
		return false
	}
	r.endClaim()
	s, more := r.share, n-r.bytes
	if more <= 0 {
		return true
	}
	if more > s.offer(0) && (!s.mayOvertake() || !s.isWithinShare(s.held.Load()-r.bytes, n) || !s.answers.fits(more)) {
		return false
	}
	s.take(more)
	r.count(more)
	return true
}

// Await gives back what is reserved, and claims n bytes. When they are granted, it calls granted, which must not block,
// and Ensure then succeeds. A claim that already waits keeps its place.
func (r *Reservation) Await(n int64, granted func()) {
	if r.claim == nil {
		r.Release()
		r.claim = r.share.claim(n, granted)
	}
}

// Keep gives back all but n bytes.
func (r *Reservation) Keep(n int64) {
	if spare := r.bytes - n; spare > 0 {
		r.count(-spare)
		r.share.give(spare)
	}
}

// Release gives all back, and withdraws a claim. The reservation may be used again.
func (r *Reservation) Release() {
	r.endClaim()
	r.Keep(0)
	r.source = nil
}

func (r *Reservation) endClaim() {
	if c := r.claim; c != nil {
		if r.claim = nil; !c.withdraw() {
			r.count(c.bytes)
		}
	}
}

func (r *Reservation) count(n int64) {
	if r.bytes += n; r.source != nil {
		r.source.reserved.Add(n)
	}
}
