package store

import (
	"errors"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
)

// append gives all puts that were added their outcomes, and empties the group.
func (g *group) append() {
	for rest := g.entries; len(rest) > 0; {
		switch e := &rest[0]; {
		case !e.underWay:
			rest = rest[1:]
		case !e.mayFollow():
			e.fail(ErrNotNext)
		case e.needsSearch:
			if err := g.s.search(e); err != nil {
				e.fail(err)
			}
		default:
			if err := g.appendInEpoch(rest); err != nil {
				e.fail(err)
			}
		}
	}
	g.report()
	g.reset()
}

// appendInEpoch appends puts while the epoch lasts, up to the first one that has to wait for a search. An error refuses
// only the first put, so that the guard counts each refusal.
func (g *group) appendInEpoch(entries []entry) error {
	s := g.s
	if err := s.guard.Enter(); err != nil {
		return err
	}
	defer s.guard.Leave()
	switch g.epoch = s.epoch.Load(); {
	case s.stopped.Load():
		return ErrStopping
	case g.epoch == nil:
		return ErrOffsetsUnknown
	case g.only != nil && g.only != g.epoch:
		return errEpochEnded
	case s.refused(&entries[0].Pending):
		entries[0].underWay = false
		return nil
	}
	entries, light := g.survey(entries)
	if s.o.Repeats != nil {
		s.o.Repeats.Hold(&g.held)
		defer s.o.Repeats.Release(&g.held)
	}
	if light {
		g.epoch.light.Lock()
		defer g.epoch.light.Unlock()
	}
	if g.held.Exclusive() { // It may have waited, and a store time that runs backwards misleads searches.
		g.now = s.o.Now()
	}
	for i := range entries {
		if e := &entries[i]; e.underWay && !g.admit(e) {
			break
		}
	}
	g.write()
	return nil
}

// survey returns the puts before the first one that needs a search, and whether they need the lock of the light queues.
// It includes them in g.held.
func (g *group) survey(entries []entry) (_ []entry, light bool) {
	for i := range entries {
		switch e := &entries[i]; {
		case !e.underWay:
		case e.needsSearch:
			return entries[:i], light
		default:
			light = light || e.movesLight()
			if e.mayRepeat() {
				g.held.Include(&e.check)
			}
		}
	}
	return entries, light
}

// needsOwnWrite reports whether a put cannot share a write. Other tries find a repeat only in the log, the cursor of a
// light topic moves only with the write, and a put that may be too large for a file must not fail others.
func (g *group) needsOwnWrite(e *entry) bool {
	most := int64(e.size + len(e.light)*record.MaxProperties + record.BlankSize)
	return e.check.FirstTry != 0 || record.IsLight(e.topic) || most > g.s.log.FileSize()
}

// admit adds a put to the next write, or gives it its outcome. It reports false if the put needs a search first.
func (g *group) admit(e *entry) bool {
	if g.needsOwnWrite(e) {
		g.write()
		defer g.write()
	}
	if e.mayRepeat() && !g.findRepeats(e) {
		e.needsSearch = true
		return false
	}
	if !e.mayFollow() {
		e.fail(ErrNotNext)
		return true
	}
	g.takeMarks(&e.Pending)
	if len(e.check.Duplicates) > 0 {
		e.dropRepeats()
	}
	if len(e.batch.Records) == 0 {
		e.Pending.Status, e.underWay = PutOK, false
		return true
	}
	if e.light != nil {
		if err := g.placeLight(e); err != nil {
			e.fail(err)
			return true
		}
	}
	if e.check.Window > 0 {
		g.held.Expect(&e.check)
	}
	e.batch.Cursor, e.batch.Now = g.s.cursor(g.epoch, e.topic, e.queueID), g.now
	g.admitted, g.batches = append(g.admitted, e), append(g.batches, &e.batch)
	return true
}

// takeMarks gives a put the marks of the present epoch, so that a later epoch cannot answer for it.
func (g *group) takeMarks(p *Pending) {
	if p.flushed != nil {
		p.flushed = g.s.log.Flushed()
	}
	if p.acks > 0 {
		p.acked = p.from.Acked(p.acks)
	}
}

// write appends the admitted puts to the log.
func (g *group) write() {
	if len(g.admitted) == 0 {
		return
	}
	n, err := g.s.log.AppendGroup(g.batches)
	for _, e := range g.admitted[:n] {
		p, at := &e.Pending, e.batch.At
		p.Status, p.Offset, p.QueueOffset, p.StoreTimestamp = PutOK, at.Offset, at.QueueOffset, at.StoreTimestamp
		p.Size, p.next, e.underWay = int32(len(e.batch.Records[0])), at.Next, false
		if e.mayRepeat() {
			g.s.o.Repeats.Stored(&e.check, e.batch.Records)
		}
		if e.light != nil {
			g.s.advanceLight(g.epoch, e)
		}
	}
	for _, e := range g.admitted[n:] {
		if e.mayFollow() || errdefs.ClassOf(err) == errdefs.DataLoss { // A log that has failed may hold the put.
			e.notWritten(err)
		} else {
			e.fail(ErrNotNext)
		}
	}
	g.held.Written()
	clear(g.lightEnds)
	g.admitted, g.batches, g.newLiteTopics = g.admitted[:0], g.batches[:0], 0
}

// notWritten makes an error of the log the outcome of a put. Some of these errors are statuses.
func (p *Put) notWritten(err error) {
	switch p.underWay = false; {
	case errors.Is(err, vfs.ErrNoSpace):
		p.Pending.Status, p.Pending.Err = DiskFull, err
	case errors.Is(err, commitlog.ErrTooLarge):
		p.Pending.Status, p.Pending.Err = MessageIllegal, err
	default:
		p.fail(err)
	}
}

func (p *Put) fail(err error) { p.Pending, p.Err, p.underWay = Pending{}, err, false }
