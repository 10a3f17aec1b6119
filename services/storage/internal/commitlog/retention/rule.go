package retention

import (
	"math"
	"slices"
	"time"
)

// None is the offset that stands for "nothing is held back".
const None int64 = math.MaxInt64

// These reasons say why files stay although they are due for removal.
const (
	ReasonPeerLacks     = "PEER_LACKS"
	ReasonMessagesWait  = "MESSAGES_WAIT"
	ReasonArchiveLacks  = "ARCHIVE_LACKS"
	ReasonNotDispatched = "NOT_DISPATCHED"
	ReasonSizeTooSmall  = "SIZE_TOO_SMALL"
	ReasonClocksDiffer  = "CLOCKS_DIFFER"
	ReasonFailed        = "REMOVAL_FAILED"
)

// These causes say why files are due for removal.
const (
	ByAge  = "age"
	BySize = "size"
	ByDisk = "disk"
)

// spareFiles is the free space, in log files, that the next file and the indexes need. Below it, the disk is full.
const spareFiles = 2

// MinFiles is the least Policy.MaxSize, in files. With less a message could be removed a moment after its put.
const MinFiles = 2

// Policy says when files are due. Each zero value turns its rule off.
type Policy struct {
	// MaxAge is the time after its last message at which a file expires.
	MaxAge time.Duration
	// DeleteHours are the local hours of the day in which expired files are removed. Empty means all hours.
	DeleteHours []int
	// AnyHourPercent is the disk usage in percent above which expired files are removed in any hour.
	AnyHourPercent int
	// ForcePercent is the disk usage in percent above which even unexpired files are removed.
	ForcePercent int
	// MaxSize bounds the log, bytes. Below MinFiles it removes nothing.
	MaxSize int64
}

// Enabled reports whether a file can ever be due.
func (p Policy) Enabled() bool { return p.MaxAge > 0 || p.MaxSize > 0 || p.ForcePercent > 0 }

// Facts are the inputs of Decide. Offsets and sizes are in bytes.
type Facts struct {
	First, End, FileSize int64
	// ExpiredEnd is the end of the files that are older than Policy.MaxAge.
	ExpiredEnd int64
	// UnconfirmedAgeBytes is the size of the last of these files, whose age no second clock confirms. ClockAhead is by
	// how much this node's clock is ahead of that clock; 0: not known.
	UnconfirmedAgeBytes int64
	ClockAhead          time.Duration
	Hour                int
	// DiskUsed and DiskFree are the space of the disk; both 0: not known.
	DiskUsed, DiskFree int64
	// Dispatched is the offset up to which the log is durable and in the indexes.
	Dispatched int64
	// PeerNeedsFrom is the first offset that an in-sync peer lacks. FirstWaiting is the offset of the first undelivered
	// message. Both may be None.
	PeerNeedsFrom, FirstWaiting int64
	// ArchiveNeedsFrom is the first offset that the archive lacks, or None.
	ArchiveNeedsFrom int64
}

// Decision says what to remove.
type Decision struct {
	// NewFirst is the log's new first offset. Cause is the first of ByAge, BySize and ByDisk that asks for as much.
	NewFirst int64
	Cause    string
	// HeldBytes is the size of the files that are also due, but stay for HoldReason.
	HeldBytes  int64
	HoldReason string
	// OverriddenHold is the reason of a hold that gives way to a full disk.
	OverriddenHold string
}

// Decide applies the policy. The file with the last message always stays.
func Decide(p Policy, f Facts) Decision {
	room := f.First // the files below this offset must be removed, or the disk is full
	if f.DiskUsed+f.DiskFree > 0 {
		room = f.firstAfterFreeing(spareFiles*f.FileSize - f.DiskFree)
	}
	age, size, disk := p.dueOffsets(f, room)
	due := min(max(age, size, disk), f.fileStart(f.End-1))
	d := Decision{NewFirst: due}
	if agreed := max(f.fileStart(f.ExpiredEnd-f.UnconfirmedAgeBytes), size, disk, room); f.ClockAhead > 0 {
		d.hold(agreed, ReasonClocksDiffer)
	} else { // Nothing is wrong: the files are due when the upstream has removed them.
		due = min(due, agreed)
		d.NewFirst = due
	}
	peer, waiting, archive := f.fileStart(f.PeerNeedsFrom), f.fileStart(f.FirstWaiting), f.fileStart(f.ArchiveNeedsFrom)
	if p.ForcePercent > 0 {
		d.hold(max(waiting, room), ReasonMessagesWait)
	} else {
		d.hold(waiting, ReasonMessagesWait)
	}
	d.hold(max(archive, room), ReasonArchiveLacks)
	d.hold(max(peer, room), ReasonPeerLacks)
	d.hold(f.fileStart(f.Dispatched-1), ReasonNotDispatched)
	if d.HoldReason == "" && p.MaxSize > 0 && p.MaxSize < MinFiles*f.FileSize {
		d.HoldReason = ReasonSizeTooSmall
		due = max(due, min(f.firstAfterFreeing(f.End-f.First-p.MaxSize), f.fileStart(f.End-1)))
	}
	d.HeldBytes = due - d.NewFirst
	switch {
	case d.NewFirst == f.First:
	case d.NewFirst > waiting:
		d.Cause, d.OverriddenHold = ByDisk, ReasonMessagesWait
	case d.NewFirst > archive:
		d.Cause, d.OverriddenHold = ByDisk, ReasonArchiveLacks
	case d.NewFirst > peer:
		d.Cause, d.OverriddenHold = ByDisk, ReasonPeerLacks
	case d.NewFirst <= age:
		d.Cause = ByAge
	case d.NewFirst <= size:
		d.Cause = BySize
	default:
		d.Cause = ByDisk
	}
	return d
}

// dueOffsets returns the first offset that each rule asks for.
func (p Policy) dueOffsets(f Facts, room int64) (age, size, disk int64) {
	age, size, disk = f.First, f.First, f.First
	if p.MaxSize >= MinFiles*f.FileSize {
		size = f.firstAfterFreeing(f.End - f.First - p.MaxSize)
	}
	if p.ForcePercent > 0 {
		disk = max(f.firstAfterFreeing(f.bytesAbove(p.ForcePercent)), room)
	}
	short := max(room, disk) > f.First || p.AnyHourPercent > 0 && f.bytesAbove(p.AnyHourPercent) > 0
	if p.MaxAge > 0 && (short || len(p.DeleteHours) == 0 || slices.Contains(p.DeleteHours, f.Hour)) {
		age = f.fileStart(f.ExpiredEnd)
	}
	return age, size, disk
}

func (d *Decision) hold(from int64, reason string) {
	if from < d.NewFirst {
		d.NewFirst, d.HoldReason = from, reason
	}
}

// fileStart returns the start of the file that holds offset, at least First.
func (f Facts) fileStart(offset int64) int64 { return max(offset-offset%f.FileSize, f.First) }

// firstAfterFreeing returns the first offset after the removal of at least n bytes.
func (f Facts) firstAfterFreeing(n int64) int64 { return f.fileStart(f.First + n + f.FileSize - 1) }

// bytesAbove returns by how many bytes the use of the disk exceeds percent.
func (f Facts) bytesAbove(percent int) int64 {
	return f.DiskUsed - (f.DiskUsed/100+f.DiskFree/100)*int64(percent)
}
