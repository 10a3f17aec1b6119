package store

import (
	"errors"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
)

// append gives all puts that were added their outcomes, and empties the group.
func (g *putGroup) append() {
	for rest := g.entries; len(rest) > 0; {
		switch e := &rest[0]; {
		case !e.inProgress:
			rest = rest[1:]
		case !e.mayFollow():
			e.fail(ErrNotNext)
		case e.needsSearch:
			if err := g.s.searchDuplicates(e); err != nil {
				e.fail(err)
			}
		default:
			g.appendWhenRoom(rest)
		}
	}
	g.report()
	g.reset()
}

// appendInEpoch appends puts while the epoch lasts, up to the first one that has to wait for a search for duplicates.
// An error refuses only the first put, so that the write gate counts each refusal.
func (g *putGroup) appendInEpoch(entries []entry) error {
	s := g.s
	if err := s.gate.BeginAppend(); err != nil {
		return err
	}
	defer s.gate.EndAppend()
	switch g.epoch = s.epoch.Load(); {
	case s.stopped.Load():
		return ErrStopping
	case g.epoch == nil:
		return ErrOffsetsUnknown
	case g.requiredEpoch != nil && g.requiredEpoch != g.epoch:
		return errEpochEnded
	case s.refused(&entries[0].Pending):
		entries[0].inProgress = false
		return nil
	}
	entries, light := g.readyPrefix(entries)
	if s.o.Dedup != nil {
		s.o.Dedup.LockGroup(&g.held)
		defer s.o.Dedup.UnlockGroup(&g.held)
	}
	if light {
		g.epoch.light.Lock()
		defer g.epoch.light.Unlock()
	}
	if g.held.NeedsExclusiveLock() { // It may have waited, and a store time that runs backwards misleads searches.
		g.now = s.o.Now()
	}
	for i := range entries {
		if e := &entries[i]; e.inProgress && !g.admit(e) {
			break
		}
	}
	g.write()
	return nil
}

// readyPrefix returns the puts before the first one that needs a search for duplicates, and whether they need the lock
// of the light queues. It includes them in g.held.
func (g *putGroup) readyPrefix(entries []entry) (_ []entry, light bool) {
	for i := range entries {
		switch e := &entries[i]; {
		case !e.inProgress:
		case e.needsSearch:
			return entries[:i], light
		default:
			light = light || e.movesLight()
			if e.needsDedup() {
				g.held.AddPut(&e.check)
			}
		}
	}
	return entries, light
}

// needsOwnWrite reports whether a put cannot share a write. Other tries find a retry only in the log, the cursor of a
// light topic moves only with the write, and a put that may be too large for a file must not fail others.
func (g *putGroup) needsOwnWrite(e *entry) bool {
	most := int64(e.size + len(e.light)*record.MaxProperties + record.BlankSize)
	return e.check.FirstTryTime != 0 || record.IsLight(e.topic) || most > g.s.log.FileSize()
}

// admit adds a put to the next write, or gives it its outcome. It reports false if the put needs a search first.
func (g *putGroup) admit(e *entry) bool {
	if g.needsOwnWrite(e) {
		g.write()
		defer g.write()
	}
	if e.needsDedup() && !g.findDuplicates(e) {
		e.needsSearch = true
		return false
	}
	if !e.mayFollow() {
		e.fail(ErrNotNext)
		return true
	}
	g.bindWatermarks(&e.Pending)
	if len(e.check.Duplicates) > 0 {
		e.dropDuplicates()
	}
	if len(e.batch.Records) == 0 {
		e.Pending.Status, e.inProgress = PutOK, false
		return true
	}
	if e.light != nil {
		if err := g.assignLightOffsets(e); err != nil {
			e.fail(err)
			return true
		}
	}
	if e.check.Window > 0 {
		g.held.AddUnwritten(&e.check)
	}
	e.batch.Cursor, e.batch.Now = g.s.cursor(g.epoch, e.topic, e.queueID), g.now
	g.admitted, g.batches = append(g.admitted, e), append(g.batches, &e.batch)
	return true
}

// bindWatermarks gives a put the watermarks of the present epoch, so that a later epoch cannot confirm it.
func (g *putGroup) bindWatermarks(p *Pending) {
	if p.flushed != nil {
		p.flushed = g.s.log.Flushed()
	}
	if p.acks > 0 {
		p.acked = p.replicas.Acked(p.acks)
	}
}

// write appends the admitted puts to the log.
func (g *putGroup) write() {
	if len(g.admitted) == 0 {
		return
	}
	writing := time.Now()
	n, err := g.s.log.AppendGroup(g.batches)
	written := time.Now()
	for _, e := range g.admitted[:n] {
		p, at := &e.Pending, e.batch.At
		p.appendedAt, p.stages.Queue, p.stages.Write = written, writing.Sub(e.arrival()), written.Sub(writing)
		p.Status, p.Offset, p.QueueOffset, p.StoreTimestamp = PutOK, at.Offset, at.QueueOffset, at.StoreTimestamp
		p.Size, p.next, e.inProgress = int32(len(e.batch.Records[0])), at.Next, false
		if e.needsDedup() {
			g.s.o.Dedup.IndexStored(&e.check, e.batch.Records)
		}
		if e.light != nil {
			g.s.advanceLight(g.epoch, e)
		}
	}
	for _, e := range g.admitted[n:] {
		if e.mayFollow() || errdefs.ClassOf(err) == errdefs.DataLoss { // A log that has failed may hold the put.
			e.setWriteError(err)
		} else {
			e.fail(ErrNotNext)
		}
	}
	g.held.ClearUnwritten()
	clear(g.lightEnds)
	g.admitted, g.batches, g.newLiteTopics = g.admitted[:0], g.batches[:0], 0
}

// setWriteError makes an error of the log the outcome of a put. Some of these errors are statuses.
func (p *Put) setWriteError(err error) {
	switch p.inProgress = false; {
	case errors.Is(err, vfs.ErrNoSpace):
		p.Pending.Status, p.Pending.Err = DiskFull, err
	case errors.Is(err, commitlog.ErrTooLarge):
		p.Pending.Status, p.Pending.Err = MessageIllegal, err
	default:
		p.fail(err)
	}
}

func (p *Put) fail(err error) { p.Pending, p.Err, p.inProgress = Pending{}, err, false }
