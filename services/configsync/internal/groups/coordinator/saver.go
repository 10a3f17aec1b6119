package coordinator

import (
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// snapshotSaver knows whether a session has changed since its last snapshot, and writes the next one.
type snapshotSaver struct {
	file *snapshot.File
	// commitLock is held by a sweep, so that its commits cannot follow the removal of an expired lite topic.
	commitLock   syncx.Lock
	lastSnapshot *snapshot.Snapshot // the session's latest snapshot; only the session's own goroutine uses it

	dirty       atomic.Bool  // something has changed since the latest snapshot was begun
	latestStamp atomic.Int64 // Snapshot.SettledUpToStamp of the latest snapshot
	sweepWanted syncx.Wakeup // asks for a snapshot before the next tick
	finalBegun  atomic.Bool  // the session's last snapshot was begun, so a change may be lost
	finalSaved  *syncx.Event // the session's last snapshot is complete

	saveWanted   syncx.Wakeup    // asks for a snapshot without a sweep, as calls wait for it
	writtenStamp *watermark.Mark // the stamp of the latest snapshot whose writing has ended
}

func newSaver(file *snapshot.File) *snapshotSaver {
	return &snapshotSaver{
		file: file, commitLock: syncx.NewLock(), lastSnapshot: new(snapshot.Snapshot),
		sweepWanted: syncx.NewWakeup(), finalSaved: syncx.NewEvent(), saveWanted: syncx.NewWakeup(), writtenStamp: watermark.New(0),
	}
}

// markDirty makes the next sweep take a snapshot.
func (s *snapshotSaver) markDirty() { s.dirty.Store(true) }

// sweepSoon asks for a snapshot without waiting for the next tick.
func (s *snapshotSaver) sweepSoon() {
	s.dirty.Store(true)
	s.sweepWanted.Send()
}

// saveSoon is sweepSoon for frequent changes. It spares the session all other work of a sweep.
func (s *snapshotSaver) saveSoon() {
	s.dirty.Store(true)
	s.saveWanted.Send()
}

// checkNotFinal returns an error once the final snapshot has begun, as that may lack a call's changes. The caller then
// repeats them at the next coordinator.
func (s *snapshotSaver) checkNotFinal() error {
	if s.finalBegun.Load() {
		return errStartingOrStopping
	}
	return nil
}

// save completes a snapshot with the record that a sweep has collected, and writes it to the file.
func (s *snapshotSaver) save(next *snapshot.Snapshot, record snapshot.Record) error {
	next.EncodeAfter(s.lastSnapshot, record)
	s.lastSnapshot = next
	if err := s.file.Save(next); err != nil {
		return err
	}
	s.writtenStamp.Advance(next.SettledUpToStamp())
	return nil
}
