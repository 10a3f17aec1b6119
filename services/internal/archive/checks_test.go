package archive

import (
	"errors"
	"slices"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// checkGap fails unless a full disk has caused a gap. A history that has lost all its points also takes expired
// segments for a gap.
func (w *world) checkGap(records []record) {
	w.seen["gap"]++
	for _, r := range records {
		if !w.forced[r.id] && !w.indexed[r.id] {
			w.fail("hole: record %d is lost although no disk was full", r.id)
		}
	}
}

// checkDeletion judges a pack by the tables of the newest masters that the bucket knows.
func (w *world) checkDeletion(c Contents, name Name) {
	w.seen["deleted "+string(name.Kind)]++
	for _, packs := range c.Packs {
		if !slices.ContainsFunc(packs, func(p Pack) bool { return p.Name == name }) {
			continue
		}
		for _, e := range c.Newest() {
			for _, r := range w.objects[name].records {
				if w.now-r.time <= w.masters[e][0].keep[r.topic] {
					w.fail("deleted: record %d has not expired", r.id)
				}
			}
		}
	}
}

func (w *world) check() {
	for _, names := range w.pinned {
		for _, name := range names {
			if _, ok := w.objects[name]; !ok {
				w.fail("deleted: %v is pinned", name)
			}
		}
	}
	c := w.list()
	if _, err := c.History(0); errors.Is(err, ErrAmbiguous) {
		w.seen["question"]++
	}
	for _, e := range c.Newest() {
		h, err := c.History(e.ID)
		if err != nil {
			w.fail("history: %v", err)
			return
		}
		w.checkRestore(c, h, End)
		w.checkRestore(c, h, w.now-w.rnd.Int64N(window))
		w.checkNoHole(c, h)
		w.checkNoLeak(c, h)
	}
}

// checkNoLeak fails if an unfinished upload looks like a lost index, and so would stay for ever.
func (w *world) checkNoLeak(c Contents, h epochs.History) {
	for _, n := range c.Lost(h) {
		r, _ := n.Clip(h)
		if point, _ := pointAt(c.Points(h), End); r.To <= point.From {
			w.fail("leak: %v has no index, and nothing replaces it", n)
		}
	}
}

// checkNoHole fails unless each record before the newest point has been in a segment, or lies in a recorded gap.
func (w *world) checkNoHole(c Contents, h epochs.History) {
	point, _ := pointAt(c.Points(h), End)
	log, gaps := w.masters[h.Last().Key()][0].log, CoverOf(h, c.Names, KindGap)
	for at := range min(point.From, int64(len(log))) {
		if !w.indexed[log[at].id] && !gaps.has(Range{at, at + 1}) {
			w.fail("hole: offset %d is neither archived nor in a gap", at)
		}
	}
}

// read carries a plan out.
func (w *world) read(p Plan) ([]record, error) {
	var log []record
	for _, piece := range p.Pieces {
		o := w.objects[piece.Object]
		for _, pack := range o.packs {
			if _, ok := w.objects[pack.Name]; !ok {
				w.fail("missing: the plan needs %v", pack.Name)
			}
		}
		for at := piece.From; at < piece.To; at++ {
			r := o.records[at-piece.Object.From]
			if w.endsBefore(p, at, r.time) {
				return log, nil
			}
			log = append(log, r)
		}
	}
	return log, p.Short
}

func (w *world) checkRestore(c Contents, h epochs.History, time int64) {
	plan, err := w.restore(c, h, time)
	var log []record
	if err == nil {
		log, err = w.read(plan)
	}
	switch {
	case errors.Is(err, ErrNoPoint):
		w.checkNoPoint(h, time)
	case errors.Is(err, ErrMissing):
		w.fail("missing: %v", err)
	}
	if err != nil {
		return
	}
	w.seen["restore"]++
	from, end, point := plan.Point.From, plan.Point.From+int64(len(log)), w.objects[plan.Point]
	i := slices.IndexFunc(w.masters[h.Last().Key()], func(m *node) bool {
		return end <= m.end() && slices.Equal(log, m.log[from:end])
	})
	switch read := int64(len(point.consumed)); {
	case i < 0:
		w.fail("prefix: the restore of %d to %d is no master's log", from, end)
	case read > end || !slices.Equal(point.consumed, w.masters[h.Last().Key()][i].log[:read]):
		w.fail("skip: the consumer is at %d in a log up to %d, or has read another log", read, end)
	case time == End && end < w.masters[h.Last().Key()][i].uploaded:
		w.fail("short: the restore ends at %d, before what its master has uploaded", end)
	case time != End && w.masters[h.Last().Key()][i].hadRecord(end, time):
		w.fail("short: the restore ends at %d, before a record that consumers saw at its time", end)
	case !hasWaiting(log):
		w.fail("waiting: the delayed message is not within %d to %d", from, end)
	case point.tableEnd < plan.Point.To:
		w.fail("topics: the table is older than the point's log")
	}
}

// hadRecord reports whether the record at an offset was both stored and readable before a time.
func (n *node) hadRecord(offset, time int64) bool {
	return slices.ContainsFunc(n.progress, func(p progress) bool { return p.time < time && p.readable > offset }) &&
		n.log[offset].time <= time
}

// checkNoPoint fails if a master has deleted the last of its own points that a time within the window needs.
func (w *world) checkNoPoint(h epochs.History, time int64) {
	if first, ok := w.firstPoint[h.Last().Key()]; ok && first <= time {
		w.fail("deleted: no point is left for a time within the window")
	}
}
