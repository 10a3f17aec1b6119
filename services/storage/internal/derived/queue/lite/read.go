package lite

import (
	"errors"
	"fmt"
	"slices"

	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
)

// ErrOutside says that a queue has no such queue offset, or that its incarnation has ended.
var ErrOutside = errors.New("the queue offset is outside of the queue")

func (t *Table) stateOf(q *Queue) state {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return q.state
}

// Info describes an incarnation. One that has ended has no messages.
func (t *Table) Info(q *Queue) Info { return t.stateOf(q).Info }

// Read fills dst with the units from a queue offset on, and returns how many there were.
func (t *Table) Read(q *Queue, from int64, dst []queuefile.Unit) (int, error) {
	for {
		t.mu.RLock()
		s, rewrites := q.state, t.rewrites
		if from < s.Min || from > s.Max {
			t.mu.RUnlock()
			return 0, ErrOutside
		}
		n := int(min(int64(len(dst)), s.Max-from))
		inFile := s.fromTail(from, dst[:n])
		if len(inFile) == 0 {
			t.mu.RUnlock()
			return n, nil
		}
		s.file.users.Add(1)
		t.mu.RUnlock()
		err := errors.Join(s.extent.read(from, inFile), s.file.release())
		t.mu.RLock()
		same := rewrites == t.rewrites
		t.mu.RUnlock()
		if same {
			return n, err
		}
	}
}

// MinFrom returns the first queue offset for a log that begins at first. The log loses its files a moment before the
// queues follow.
func (t *Table) MinFrom(q *Queue, first int64) (int64, error) {
	for {
		info := t.Info(q)
		if info.Min == info.Max || info.Front >= first {
			return info.Min, nil
		}
		at, err := search(info.Min, info.Max, func(at int64) (queuefile.Unit, error) {
			var u [1]queuefile.Unit
			_, err := t.Read(q, at, u[:])
			return u[0], err
		}, func(u queuefile.Unit) bool { return u.LogOffset >= first })
		if !errors.Is(err, ErrOutside) {
			return at, err
		}
	}
}

// The caller of a state's methods must hold Table.saving, so that no file is closed and no unit is replaced.

// fromTail copies what the tail has of the units from a queue offset on, and returns the part of dst before them.
func (s *state) fromTail(from int64, dst []queuefile.Unit) []queuefile.Unit {
	before := min(max(s.savedEnd()-from, 0), int64(len(dst)))
	if before < int64(len(dst)) {
		copy(dst[before:], s.tail[from+before-s.savedEnd():])
	}
	return dst[:before]
}

func (s *state) read(from int64, dst []queuefile.Unit) error {
	return s.extent.read(from, s.fromTail(from, dst))
}

func (s *state) unit(at int64) (queuefile.Unit, error) {
	var u [1]queuefile.Unit
	err := s.read(at, u[:])
	return u[0], err
}

// bytes passes the units [from, to) to use, in pieces.
func (s *state) bytes(from, to int64, use func(at int64, b []byte) error) error {
	const piece = 4096
	units := make([]queuefile.Unit, min(to-from, piece))
	b := make([]byte, 0, len(units)*queuefile.UnitSize)
	for ; from < to; from += piece {
		units = units[:min(to-from, piece)]
		if err := s.read(from, units); err != nil {
			return err
		}
		b = b[:0]
		for _, u := range units {
			b = queuefile.AppendUnit(b, u)
		}
		if err := use(from, b); err != nil {
			return err
		}
	}
	return nil
}

func (s *state) search(reached func(queuefile.Unit) bool) (int64, error) {
	return search(s.Min, s.Max, s.unit, reached)
}

// firstFrom returns the queue offset and the log offset of the first message at or after a log offset.
func (s *state) firstFrom(first int64) (at, front int64, err error) {
	if s.End <= first {
		return s.Max, 0, nil
	}
	at, err = s.search(func(u queuefile.Unit) bool { return u.LogOffset >= first })
	for ; err == nil && at < s.Max; at++ {
		var u queuefile.Unit
		if u, err = s.unit(at); err == nil && !u.Blank() {
			return at, u.LogOffset, nil
		}
	}
	return at, 0, err
}

// search returns the first queue offset in [lo, hi) whose message is reached, or hi. A blank unit counts as the
// message after it.
func search(lo, hi int64, get func(int64) (queuefile.Unit, error), reached func(queuefile.Unit) bool) (int64, error) {
	for lo < hi {
		mid := lo + (hi-lo)/2
		at := mid
		u, err := get(at)
		for err == nil && u.Blank() && at+1 < hi {
			at++
			u, err = get(at)
		}
		if err != nil {
			return 0, err
		}
		if u.Blank() || reached(u) {
			hi = mid
		} else {
			lo = at + 1
		}
	}
	return lo, nil
}

// extent is the place of a queue's units in a file. It begins with the queue offset base, and has room for capacity
// units.
type extent struct {
	file                *unitFile // nil: there is no place yet
	pos, base, capacity int64
}

func (x extent) size() int64 { return x.capacity * queuefile.UnitSize }

// posOf returns the byte offset of a unit in the file.
func (x extent) posOf(at int64) int64 { return x.pos + (at-x.base)*queuefile.UnitSize }

func (x extent) read(from int64, dst []queuefile.Unit) error {
	const piece = 1024
	b := make([]byte, min(len(dst), piece)*queuefile.UnitSize)
	for units := range slices.Chunk(dst, piece) {
		if _, err := x.file.f.ReadAt(b[:len(units)*queuefile.UnitSize], x.posOf(from)); err != nil {
			return fmt.Errorf("read the units of a lite topic: %w", err)
		}
		for i := range units {
			units[i] = queuefile.DecodeUnit(b[i*queuefile.UnitSize:])
		}
		from += int64(len(units))
	}
	return nil
}
