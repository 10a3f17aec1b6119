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

// MinFiles is the least Policy.Size, in files. With less a message could be removed a moment after its put.
const MinFiles = 2

// Policy says when files are due. Each zero value turns its rule off.
type Policy struct {
	// Age is the time after its last message at which a file expires.
	Age time.Duration
	// Hours are the local hours of the day in which expired files are removed. Empty means all hours.
	Hours []int
	// AnyHourAbove is the disk usage in percent above which expired files are removed in any hour.
	AnyHourAbove int
	// ForceAbove is the disk usage in percent above which even unexpired files are removed.
	ForceAbove int
	// Size bounds the log, bytes. Below MinFiles it removes nothing.
	Size int64
}

// Enabled reports whether a file can ever be due.
func (p Policy) Enabled() bool { return p.Age > 0 || p.Size > 0 || p.ForceAbove > 0 }

// Facts are the inputs of Decide. Offsets and sizes are in bytes.
type Facts struct {
	First, End, FileSize int64
	// Expired is the end of the files that are older than Policy.Age.
	Expired int64
	// UnconfirmedBytes is the size of the last of these files, whose age no second clock confirms. ClockAhead is by how
	// much this node's clock is ahead of that clock; 0: not known.
	UnconfirmedBytes int64
	ClockAhead       time.Duration
	Hour             int
	// Used and Free space of the disk; both 0: not known.
	Used, Free int64
	// Dispatched is the offset up to which the log is durable and in the indexes.
	Dispatched int64
	// PeerNeeds is the first offset that an in-sync peer lacks. FirstWaiting is the offset of the first undelivered
	// message. Both may be None.
	PeerNeeds, FirstWaiting int64
	// ArchiveNeeds is the first offset that the archive lacks, or None.
	ArchiveNeeds int64
}

// Decision says what to remove.
type Decision struct {
	// First is the new first offset of the log. Cause is the first of ByAge, BySize and ByDisk that asks for as much.
	First int64
	Cause string
	// HeldBytes is the size of the files that are also due, but stay for Reason.
	HeldBytes int64
	Reason    string
	// Overridden is the reason of a hold that gives way to a full disk.
	Overridden string
}

// Decide applies the policy. The file with the last message always stays.
func Decide(p Policy, f Facts) Decision {
	room := f.First // the files below this offset must be removed, or the disk is full
	if f.Used+f.Free > 0 {
		room = f.firstAfterFreeing(spareFiles*f.FileSize - f.Free)
	}
	age, size, disk := p.due(f, room)
	due := min(max(age, size, disk), f.fileOf(f.End-1))
	d := Decision{First: due}
	if agreed := max(f.fileOf(f.Expired-f.UnconfirmedBytes), size, disk, room); f.ClockAhead > 0 {
		d.hold(agreed, ReasonClocksDiffer)
	} else { // Nothing is wrong: the files are due when the upstream has removed them.
		due = min(due, agreed)
		d.First = due
	}
	peer, waiting, archive := f.fileOf(f.PeerNeeds), f.fileOf(f.FirstWaiting), f.fileOf(f.ArchiveNeeds)
	if p.ForceAbove > 0 {
		d.hold(max(waiting, room), ReasonMessagesWait)
	} else {
		d.hold(waiting, ReasonMessagesWait)
	}
	d.hold(max(archive, room), ReasonArchiveLacks)
	d.hold(max(peer, room), ReasonPeerLacks)
	d.hold(f.fileOf(f.Dispatched-1), ReasonNotDispatched)
	if d.Reason == "" && p.Size > 0 && p.Size < MinFiles*f.FileSize {
		d.Reason = ReasonSizeTooSmall
		due = max(due, min(f.firstAfterFreeing(f.End-f.First-p.Size), f.fileOf(f.End-1)))
	}
	d.HeldBytes = due - d.First
	switch {
	case d.First == f.First:
	case d.First > waiting:
		d.Cause, d.Overridden = ByDisk, ReasonMessagesWait
	case d.First > archive:
		d.Cause, d.Overridden = ByDisk, ReasonArchiveLacks
	case d.First > peer:
		d.Cause, d.Overridden = ByDisk, ReasonPeerLacks
	case d.First <= age:
		d.Cause = ByAge
	case d.First <= size:
		d.Cause = BySize
	default:
		d.Cause = ByDisk
	}
	return d
}

// due returns the first offset that each rule asks for.
func (p Policy) due(f Facts, room int64) (age, size, disk int64) {
	age, size, disk = f.First, f.First, f.First
	if p.Size >= MinFiles*f.FileSize {
		size = f.firstAfterFreeing(f.End - f.First - p.Size)
	}
	if p.ForceAbove > 0 {
		disk = max(f.firstAfterFreeing(f.bytesAbove(p.ForceAbove)), room)
	}
	short := max(room, disk) > f.First || p.AnyHourAbove > 0 && f.bytesAbove(p.AnyHourAbove) > 0
	if p.Age > 0 && (short || len(p.Hours) == 0 || slices.Contains(p.Hours, f.Hour)) {
		age = f.fileOf(f.Expired)
	}
	return age, size, disk
}

func (d *Decision) hold(from int64, reason string) {
	if from < d.First {
		d.First, d.Reason = from, reason
	}
}

// fileOf returns the start of the file that holds offset, at least First.
func (f Facts) fileOf(offset int64) int64 { return max(offset-offset%f.FileSize, f.First) }

// firstAfterFreeing returns the first offset after the removal of at least n bytes.
func (f Facts) firstAfterFreeing(n int64) int64 { return f.fileOf(f.First + n + f.FileSize - 1) }

// bytesAbove returns by how many bytes the use of the disk exceeds percent.
func (f Facts) bytesAbove(percent int) int64 { return f.Used - (f.Used/100+f.Free/100)*int64(percent) }
