package queue

import (
	"errors"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// A message is confirmed before it gets its unit. So the units that find the disk full stay in memory, where readers
// see them, and the store takes no further messages until they are written.

// spaceRetry is how often Run tries to write such units.
const spaceRetry = time.Second

// LacksSpace reports, without waiting, whether units are only in memory because the disk is full.
func (s *Set) LacksSpace() bool { return s.lacksSpace.Load() }

// observeFullDisk reports whether a write of units has failed for want of space, and remembers that.
func (s *Set) observeFullDisk(err error) bool {
	full := errors.Is(err, vfs.ErrNoSpace)
	if full {
		s.lacksSpace.Store(true)
	}
	return full
}

// makeRoom writes a complete chunk, or enlarges it if the disk is full. set.writing is held.
func (q *Queue) makeRoom() error {
	s, size := q.set, cap(q.chunk)
	if err := q.spill(); !s.observeFullDisk(err) || s.unwritten+size > s.o.MaxUnwritten {
		return err
	}
	q.chunk = slices.Grow(q.chunk, size)
	s.unwritten += cap(q.chunk) - size
	return nil
}
