package replica

import "time"

const (
	// allowedDelay is how much longer than on an idle ledger a command may take from its append to its result.
	allowedDelay = 100 * time.Millisecond
	// batchTime is the most that Apply should need for one batch. Local reads wait for that long.
	batchTime = 25 * time.Millisecond
	// longestIdleRound keeps a single slow round from passing for an idle ledger's round.
	longestIdleRound = time.Second

	// The window's size in bytes is within these bounds while rounds are quick, and grows at most fourfold in a round.
	leastWindow, largestWindow, mostGrowth = 64 << 10, 8 << 20, 4
	// windowStep is added after a slow round, in bytes, so that the windows of busy replicas approach each other.
	windowStep = 2 << 10
)

// load is an amount of commands.
type load struct{ commands, bytes int }

// window bounds what a replica has appended and not yet applied. Apply's pace bounds the number of commands. The time
// of a round, from an append to its results, bounds their bytes: that covers the link, the disks and other replicas.
type window struct {
	underWay load
	bytes    int           // So many may be under way.
	each     time.Duration // Apply needs this for a command. It is 0 before the first one.
	idle     time.Duration // A round takes this without a queue. It is 0 before the first one.
	last     time.Duration // The last round took this.
}

// room returns what the next batch may have. Its last command may exceed the bytes.
func (w *window) room() load {
	room := load{1 - w.underWay.commands, w.bytes - w.underWay.bytes}
	if w.each > 0 {
		room.commands = min(int((w.idle+allowedDelay)/w.each)-w.underWay.commands, max(1, int(batchTime/w.each)))
	}
	if w.underWay.commands == 0 {
		room = load{max(room.commands, 1), max(room.bytes, 1)}
	}
	// A batch that took the whole window would leave the link idle while its answer travels.
	return load{room.commands, min(room.bytes, max(w.bytes/8, leastWindow/2))}
}

// enter counts a batch that is appended, and returns all that is under way with it.
func (w *window) enter(l load) load {
	w.underWay = load{w.underWay.commands + l.commands, w.underWay.bytes + l.bytes}
	return w.underWay
}

func (w *window) leave(l load) { w.enter(load{-l.commands, -l.bytes}) }

// noteApply takes the time that the commands of one entry have needed.
func (w *window) noteApply(took time.Duration, commands int) {
	each := max(took/time.Duration(commands), 1)
	if w.each == 0 {
		w.each = each
	}
	w.each += (each - w.each) / 4
}

// noteRound takes the time of a batch's round, and what enter has returned for that batch.
func (w *window) noteRound(round time.Duration, underWay load) {
	if w.last = round; w.idle == 0 || round < w.idle || underWay.commands == 1 {
		w.idle = min(round, longestIdleRound)
	}
	growth := min(float64(w.idle+allowedDelay)/float64(round), mostGrowth)
	if round-w.idle < allowedDelay/4 { // Far from the ledger, the window would otherwise open slowly.
		growth = max(growth, 2)
	}
	if bytes := int(float64(underWay.bytes) * growth); growth < 1 {
		w.bytes = bytes + windowStep
	} else {
		w.bytes = min(max(bytes, w.bytes, leastWindow), largestWindow)
	}
}

// tooMany reports whether a new caller should be refused at once, because Apply needs over half of its time for the
// queue. A queue whose first command has hardly waited is a burst, and is left to drain.
func (w *window) tooMany(queued int, longestWait, remaining time.Duration) bool {
	return longestWait > allowedDelay && time.Duration(queued)*w.each > remaining/2
}

// tooLate reports whether a command's result would come after its deadline. A command that has most of its time left
// always goes, so that one slow round does not stop the rounds that would correct it.
func (w *window) tooLate(waited, remaining time.Duration) bool {
	return remaining < min(w.last*3/2, waited)
}
