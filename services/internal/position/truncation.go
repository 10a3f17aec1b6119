package position

import "time"

// LastTruncation names the last truncation: the last point at which the log may have lost messages that were readable.
// The zero value says that there has been none. A coordinator keeps its LastTruncation in its snapshots.
type LastTruncation struct {
	ID        uint64 // the id of the master's epoch that began at that point; random after a divergent master
	LogOffset int64  // the point, as an offset of the log in bytes
	Time      int64  // when it happened, in ms since 1970; 0: long ago
}

// Takeover is what a coordinator knows of its log when it begins to serve.
type Takeover struct {
	EpochID    uint64 // the id of the log's last epoch
	EpochStart int64  // the offset of the log at which that epoch began, in bytes

	// SavedTruncation is the last truncation in the snapshot that the coordinator starts from, or nil without one.
	SavedTruncation *LastTruncation
	// LogCoversSnapshot says that the log has every message that was readable in the snapshot's epoch.
	LogCoversSnapshot bool

	// The following fields count only if there is no snapshot.

	LogIsComplete        bool // the storage vouches that the log has all that was readable in the epoch before
	EpochPredatesProcess bool // the epoch began before the storage's process did, at a time that is not known
	HasGroupOffsets      bool // some consumer group has an offset
}

// LastTruncation returns the last truncation with which the coordinator serves. Where nothing proves that the log is
// complete, it assumes a truncation at the start of the last epoch.
func (t Takeover) LastTruncation(now time.Time) LastTruncation {
	truncated := LastTruncation{ID: t.EpochID, LogOffset: t.EpochStart, Time: now.UnixMilli()}
	if t.SavedTruncation != nil {
		if t.LogCoversSnapshot {
			return *t.SavedTruncation
		}
		return truncated
	}
	if neverUsed := t.EpochStart == 0 && !t.HasGroupOffsets; neverUsed || t.LogIsComplete {
		return LastTruncation{}
	}
	if t.EpochPredatesProcess {
		truncated.Time = 0
	}
	return truncated
}
