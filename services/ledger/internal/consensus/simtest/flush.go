package simtest

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// flush is a sync that runs while its node continues to handle inputs.
type flush struct {
	// covers is the last entry that was written before the sync began and has not been truncated since.
	covers raft.Index
	// ended is true if the sync has ended and the core has not been told yet.
	ended bool
}

// beginFlush makes the written entries durable, at once or later.
func (n *node) beginFlush() {
	n.flush.covers = n.disk.last()
	if n.w.async {
		n.endFlush()
		return
	}
	n.afterDisk(n.endFlush)
}

func (n *node) endFlush() {
	n.w.note("%s has flushed to %d", n.id, n.flush.covers)
	if n.flush.covers < n.disk.last() {
		n.w.stats.Overlaps++
	}
	n.save(n.flush.covers)
	n.flush.ended = true
}

// save makes the disk durable, except for the entries after last.
func (n *node) save(last raft.Index) {
	n.saved = n.disk
	n.saved.keep(min(max(last, n.disk.base.Index), n.disk.last()))
}

// afterDisk calls done after the time of a sync, unless the sync fails or the node crashes first.
func (n *node) afterDisk(done func()) {
	delay := int64(0)
	switch {
	case n.w.now < n.slowUntil:
		delay = n.w.rng.Int64N(electMax)
	case n.w.rng.IntN(4) == 0:
		delay = 1 + n.w.rng.Int64N(3)
	}
	if delay == 0 {
		n.endSync(done)
		return
	}
	incarnation := n.incarnation
	n.w.after(delay, func() {
		if n.incarnation == incarnation && n.up {
			n.endSync(done)
			n.pump()
		}
	})
}

func (n *node) endSync(done func()) {
	if !n.diskFails {
		done()
		return
	}
	n.diskFails = false
	n.w.stats.DiskErrors++
	n.w.note("%s: sync fails", n.id)
	n.crash(n.w.rng.IntN(4))
}

// blackout slows down all disks, so that entries stay unflushed, and then cuts the power of all nodes at once.
func (w *world) blackout(a action) {
	for _, n := range w.nodes {
		n.slowUntil = w.now + a.time/4
	}
	w.after(a.time/4, func() {
		if w.calm {
			return
		}
		for _, n := range w.nodes {
			n.crash(w.rng.IntN(4))
			w.after(1+w.rng.Int64N(electMin), n.start)
		}
	})
}
