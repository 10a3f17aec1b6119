package statefile

import (
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// StampInterval is the time between two saves of the stamps while a log grows.
const StampInterval = 2 * time.Second

// StampBook keeps the epoch.Stamps of a node, or of a witness for one pair, and their file. Its own stamp changes only
// when Save has made the new one durable. All methods may be called concurrently, and only Save waits for the disk.
type StampBook struct {
	fsys     vfs.FS
	path     string
	openedAt int64      // as a stamp
	saving   sync.Mutex // held during a Save

	mu     sync.Mutex // guards the rest
	stamps epoch.Stamps
	// These say that the process has met a peer, has saved a stamp, and has written to the log as its master.
	hasMet, hasRun, hasLed bool
	// These say that the file is outdated, that the next save makes a stamp, and that it is urgent.
	isDirty, needsStamp, isUrgent bool
	savedAt                       time.Time
}

// OpenStampBook reads the stamps at path. Without a readable file it has none, so that any stamp that a peer has seen
// shows an old copy.
func OpenStampBook(fsys vfs.FS, path string) *StampBook {
	b := &StampBook{fsys: fsys, path: path, openedAt: epoch.StampAt(time.Now())}
	if data, err := durable.ReadFile(fsys, path); err != nil || json.Unmarshal(data, &b.stamps) != nil {
		b.stamps = epoch.Stamps{}
	}
	return b
}

// OpenStampBook reads the stamps beside the lineage, after ReadLineage.
func (f *Files) OpenStampBook() *StampBook {
	b := OpenStampBook(f.fsys, f.lineagePath+"-stamps")
	if !f.lineageExists {
		b.stamps = b.stamps.Rebuilt(time.Now(), b.openedAt)
	}
	return b
}

// Note returns what a node with this log sends.
func (b *StampBook) Note(logID uint64) epoch.StampNote {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stamps.Note(logID)
}

// Check takes the stamp that a peer has seen of this node, which may be 0. It reports whether the node runs on an old
// copy, and whether it has then written to its log as a master.
func (b *StampBook) Check(seen int64) (isOldCopy, hasDiverged bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.hasMet { // A process that meets no peer makes no stamp, so a crash loop does not push out the earlier runs.
		b.hasMet, b.needsStamp, b.isUrgent = true, true, true
	}
	isOldCopy = b.stamps.Lacks(seen)
	return isOldCopy, isOldCopy && (b.hasLed || b.stamps.Led > seen)
}

// Rebuild records that the node has dealt with the stamp seen, and counts as new.
func (b *StampBook) Rebuild(seen int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stamps, b.needsStamp, b.isUrgent = b.stamps.Rebuilt(time.Now(), seen), true, true
}

// See records the stamp of another node, which must have checked the previous one.
func (b *StampBook) See(logID uint64, id, stamp int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if old := b.stamps.Note(logID).Seen[id]; stamp > old {
		b.stamps, b.isDirty = b.stamps.WithSeen(logID, id, stamp), true
		b.isUrgent = b.isUrgent || !epoch.IsSameRun(old, stamp)
	}
}

// MarkChanged records that the node has stored something that a copy from before would lack.
func (b *StampBook) MarkChanged() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.needsStamp = b.hasMet
}

// MarkLed records that this process has written to the log as its master, from an offset on.
func (b *StampBook) MarkLed(from int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.hasLed {
		b.hasLed, b.stamps, b.isDirty, b.isUrgent = true, b.stamps.WithLed(b.openedAt, from), true, true
	}
}

// LedFrom returns epoch.Stamps.LedFrom.
func (b *StampBook) LedFrom() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stamps.LedFrom
}

// OldCopyFrom returns epoch.Stamps.OldCopyFrom.
func (b *StampBook) OldCopyFrom() *int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stamps.OldCopyFrom
}

// SeeOldCopy records that a peer is an old copy which has written to its log from an offset on.
func (b *StampBook) SeeOldCopy(from int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if old := b.stamps.OldCopyFrom; old == nil || from < *old {
		b.stamps.OldCopyFrom, b.isDirty, b.isUrgent = &from, true, true
	}
}

// ForgetOldCopy undoes SeeOldCopy, once this node follows a master or is one.
func (b *StampBook) ForgetOldCopy() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.stamps.OldCopyFrom != nil {
		b.stamps.OldCopyFrom, b.isDirty, b.isUrgent = nil, true, true
	}
}

// IsDue reports whether there is something to save that has waited for StampInterval, or should not wait at all.
func (b *StampBook) IsDue() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.isUrgent || (b.isDirty || b.needsStamp) && time.Since(b.savedAt) >= StampInterval
}

// Save writes what has changed, and reports whether the node has a new stamp.
func (b *StampBook) Save() (stamped bool, err error) {
	b.saving.Lock()
	defer b.saving.Unlock()
	b.mu.Lock()
	next, changed, stamped := b.stamps, b.isDirty || b.needsStamp, b.needsStamp
	if stamped {
		next = next.Advanced(time.Now(), !b.hasRun)
	}
	b.isDirty, b.needsStamp, b.isUrgent = false, false, false
	b.mu.Unlock()
	if !changed {
		return false, nil
	}
	begun := time.Now()
	data, err := json.Marshal(next)
	if err == nil {
		err = durable.WriteFile(b.fsys, b.path, data)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.savedAt = begun; err != nil {
		b.isDirty, b.needsStamp = true, b.needsStamp || stamped
		return false, fmt.Errorf("save stamps: %w", err)
	}
	b.stamps.Runs, b.stamps.Floor, b.hasRun = next.Runs, max(b.stamps.Floor, next.Floor), b.hasRun || stamped
	return stamped, nil
}
