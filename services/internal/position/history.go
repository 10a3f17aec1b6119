package position

import "time"

// History names the last truncation: the last point at which the log may have lost messages that were readable. The
// zero value says that there has been none. A coordinator keeps its History in its snapshots.
type History struct {
	ID   uint64 // the id of the master's epoch that began at that point; random after a rival
	At   int64  // the point, as an offset of the log in bytes
	Time int64  // when it happened, in ms since 1970; 0: long ago
}

// Takeover is what a coordinator knows of its log when it begins to serve.
type Takeover struct {
	EpochID    uint64 // of the log's last epoch
	EpochStart int64  // the offset of the log at which that epoch began, in bytes

	// Saved is the history in the snapshot that the coordinator starts from. It is nil if there is no snapshot.
	Saved *History
	// ContinuesSnapshot says that the log has every message that was readable in the snapshot's epoch.
	ContinuesSnapshot bool

	// The following fields count only if there is no snapshot.

	Complete   bool // the storage vouches that the log has every message that was readable in the epoch before
	EpochIsOld bool // the epoch began before the storage's process did, at a time that is not known
	HasOffsets bool // some consumer group has an offset
}

// History returns the history with which the coordinator serves. Where nothing proves that the log is complete, it
// assumes a truncation at the start of the last epoch.
func (t Takeover) History(now time.Time) History {
	truncated := History{ID: t.EpochID, At: t.EpochStart, Time: now.UnixMilli()}
	if t.Saved != nil {
		if t.ContinuesSnapshot {
			return *t.Saved
		}
		return truncated
	}
	if neverUsed := t.EpochStart == 0 && !t.HasOffsets; neverUsed || t.Complete {
		return History{}
	}
	if t.EpochIsOld {
		truncated.Time = 0
	}
	return truncated
}
