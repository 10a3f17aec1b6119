package catalogue

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
)

const (
	// stretchSize is about how many segments are listed at a time, and readers how many indexes are read at a time.
	stretchSize, readers = 1024, 8
	// segmentCost is about what a segment takes in a page besides its rows.
	segmentCost = 160
)

// extend adds the next stretch of segments below an offset.
func (k *keeper) extend(ctx context.Context, target int64) error {
	from, source := k.v.reach(), k.v.sourceAt(k.v.reach())
	if from == 0 {
		k.setSwept(time.Now())
	}
	added, to, err := k.choose(ctx, source, archive.Range{From: from, To: min(target, source.To)})
	if err != nil {
		return err
	} else if to == from {
		return ErrBehind.With("archived", from).With("needed", target)
	}
	check, err := k.newCheck(ctx, source, added)
	if err != nil {
		return err
	}
	w := &appender{keeper: k, next: k.v.clone(), page: page{Range: archive.Range{From: from, To: from}}}
	if n := len(w.next.pages) - 1; n >= 0 && w.next.pages[n].size < int64(k.pageSize) {
		w.page, w.next.pages = w.next.pages[n], w.next.pages[:n]
		if w.segments, err = k.segments(w.page); err != nil {
			return err
		}
	}
	for some := range slices.Chunk(added, readers) {
		if err = check.all(ctx, some); err != nil {
			// What has been read is kept, or a bucket that fails now and then would never let a stretch end.
			to = w.page.To
			break
		}
		if err := w.add(some); err != nil {
			return err
		}
	}
	if w.page.To = to; to == from {
		return err
	} else if err := w.flush(); err != nil {
		return err
	}
	k.commit(w.next)
	return err
}

// appender adds segments to a view that is not published yet.
type appender struct {
	*keeper
	next     *view
	page     page
	segments []segment
}

func (w *appender) add(segments []segment) error {
	for i, s := range segments {
		if w.page.size >= int64(w.pageSize) {
			if err := w.flush(); err != nil {
				return err
			}
		}
		w.next.learn(&w.page, &s)
		w.segments, w.page.To = append(w.segments, s), s.To
		w.page.size += int64(len(s.rows) + 10*len(s.gone) + segmentCost)
		segments[i].rows = nil
	}
	return nil
}

func (w *appender) flush() error {
	err := w.write(&w.page, w.segments)
	w.next.pages = append(w.next.pages, w.page)
	w.page, w.segments = page{Range: archive.Range{From: w.page.To, To: w.page.To}}, nil
	return err
}

// excuses returns what explains the bytes of a range that no segment has: they lie below the floor, or in a gap. The
// floor is the first offset of a point. It is listed before the segments, which are older than that point.
func (k *keeper) excuses(
	ctx context.Context, source Source, r archive.Range,
) (floor int64, gaps []archive.Name, err error) {
	if source.History != nil {
		floor = source.To
	} else {
		err = source.Archive.List(ctx, archive.KindPoint, remote.Everything, func(n archive.Name, _ int64) bool {
			if k.history.Has(n) {
				floor = n.From
			}
			return !k.history.Has(n)
		})
	}
	if err == nil {
		err = source.Archive.List(ctx, archive.KindGap, r.From, func(n archive.Name, _ int64) bool {
			gaps = append(gaps, n)
			return true
		})
	}
	return floor, gaps, err
}

// choose returns the segments at the beginning of a range, and up to where nothing else can come.
func (k *keeper) choose(ctx context.Context, source Source, r archive.Range) (chosen []segment, to int64, err error) {
	floor, gaps, err := k.excuses(ctx, source, r)
	if err != nil {
		return nil, 0, err
	}
	h := source.History
	if h == nil {
		h = k.history
	}
	var indexes []archive.Name
	sizes, fileSize := map[archive.Name]int64{}, k.o.Node.FileSize()
	err = source.Archive.List(ctx, archive.KindIndex, r.From, func(n archive.Name, size int64) bool {
		if len(indexes) == stretchSize { // Only the end of a file is certain to divide no index.
			r.To = min(r.To, (n.To+fileSize-1)/fileSize*fileSize)
		}
		indexes, sizes[n] = append(indexes, n), size
		return n.From < r.To
	})
	if err != nil {
		return nil, 0, err
	}
	// Of two uploads of the same bytes the later one counts, as a master repeats a segment that has lost a pack.
	slices.SortFunc(indexes, func(a, b archive.Name) int { return cmp.Compare(b.Time, a.Time) })
	cover, absent := h.Cover(indexes, archive.KindIndex), h.Cover(gaps, archive.KindGap)
	for to = r.From; to < r.To; {
		var best archive.Piece
		for ; len(cover) > 0 && cover[0].From <= to; cover = cover[1:] {
			if p := cover[0]; p.To > best.To || p.To == best.To && p.Object.Time > best.Object.Time {
				best = p
			}
		}
		if best.To > to {
			best.From, to = to, best.To
			chosen = append(chosen, segment{Piece: best, size: sizes[best.Object]})
			continue
		}
		hole := archive.Range{From: to, To: r.To}
		if len(cover) > 0 {
			hole.To = min(hole.To, cover[0].From)
		}
		if open, ok := absent.Lacks(archive.Range{From: max(to, floor), To: hole.To}); ok {
			to = open.From
			break
		}
		to = hole.To
	}
	chosen, err = withLost(ctx, source.Archive, h, archive.Range{From: r.From, To: to}, chosen, absent)
	return chosen, to, err
}

// withLost adds the segments in a range that have packs, but neither an index nor a gap. Expiry deletes an index only
// after its packs, so the bucket has lost it. The name of such an index has no sum.
func withLost(
	ctx context.Context, objects *remote.Archive, h archive.History, r archive.Range,
	chosen []segment, gaps archive.Cover,
) ([]segment, error) {
	known := slices.Clone(gaps)
	for _, s := range chosen {
		known = append(known, s.Piece)
	}
	slices.SortFunc(known, func(a, b archive.Piece) int { return cmp.Compare(a.From, b.From) })
	hole, ok := known.Lacks(r)
	if !ok {
		return chosen, nil
	}
	var indexes []archive.Name
	err := objects.List(ctx, archive.KindPack, hole.From, func(n archive.Name, _ int64) bool {
		n.Kind, n.Sum = archive.KindIndex, [16]byte{}
		if len(indexes) == 0 || n != indexes[len(indexes)-1] {
			indexes = append(indexes, n)
		}
		return n.From < r.To
	})
	for _, p := range h.Cover(indexes, archive.KindIndex) {
		for {
			if hole, ok = known.Lacks(archive.Range{From: max(p.From, r.From), To: min(p.To, r.To)}); !ok {
				break
			}
			chosen, r.From = append(chosen, segment{Piece: archive.Piece{Range: hole, Object: p.Object}}), hole.To
		}
	}
	slices.SortFunc(chosen, func(a, b segment) int { return cmp.Compare(a.From, b.From) })
	return chosen, err
}

// check compares segments with what a source has.
type check struct {
	*keeper
	source Source
	// listed has the ids of the packs, by the name of their index without its sum.
	listed map[archive.Name][]uint64
	// marked returns the ids of the marked objects. Marks are listed after the packs, so they explain each deletion.
	marked func() (map[uint64]bool, error)
}

func family(n archive.Name) archive.Name {
	n.Kind, n.Sum = "", [16]byte{}
	return n
}

// newCheck lists the packs of segments that are in the order of the log.
func (k *keeper) newCheck(ctx context.Context, source Source, segments []segment) (*check, error) {
	c := &check{keeper: k, source: source, listed: map[archive.Name][]uint64{}}
	c.marked = sync.OnceValues(func() (map[uint64]bool, error) { return k.markedIDs(ctx) })
	if len(segments) == 0 {
		return c, nil
	}
	var last int64
	for _, s := range segments {
		last = max(last, s.Object.To)
	}
	return c, source.Archive.List(ctx, archive.KindPack, segments[0].From, func(n archive.Name, _ int64) bool {
		c.listed[family(n)] = append(c.listed[family(n)], idOf(n))
		return n.To <= last
	})
}

func (c *check) all(ctx context.Context, segments []segment) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(readers)
	for i := range segments {
		g.Go(func() error { return c.describe(ctx, &segments[i]) })
	}
	return g.Wait()
}

// describe makes the rows of a segment from its index. If an object fails for good, it notes the fault instead.
func (c *check) describe(ctx context.Context, s *segment) error {
	if err := c.findLost(ctx, s); err != nil {
		return err
	}
	objects, next := c.source.Archive, *s
	next.packs, next.fault, next.damaged = int64(len(c.listed[family(s.Object)])), archive.Name{}, false
	failed := s.Object
	index, err := twice(func() (object.Index, error) { return objects.ReadIndex(ctx, s.Object) })
	if errors.Is(err, bucket.ErrNoObject) {
		return c.withoutIndex(s, next)
	} else if err == nil {
		err = c.findGone(&next, index)
	}
	rows := map[queueKey][]queueRow{}
	if err == nil {
		failed, err = next.eachBlock(index, "", func(p *object.Pack) ([]byte, error) {
			return twice(func() ([]byte, error) { return objects.ReadPlace(ctx, p.Name, p.Map) })
		}, func(p *object.Pack, b object.Block) {
			q := queueKey{b.Topic, b.Queue}
			rows[q] = add(rows[q], b, p.Topics[b.Topic], slices.Contains(next.gone, idOf(p.Name)))
		})
	}
	if errors.Is(err, object.ErrDamaged) || errors.Is(err, bucket.ErrNoObject) {
		s.fault, s.damaged = failed, errors.Is(err, object.ErrDamaged)
		return nil
	} else if err != nil {
		return err
	}
	var all []queueRow
	for _, some := range rows {
		all = append(all, some...)
	}
	next.setRows(all)
	*s = next
	return nil
}

// findLost completes the name of an index that was lost, if it has been put back.
func (c *check) findLost(ctx context.Context, s *segment) error {
	if s.Object.Sum != [16]byte{} {
		return nil
	}
	return c.source.Archive.List(ctx, archive.KindIndex, s.Object.To-1, func(n archive.Name, size int64) bool {
		if family(n) == family(s.Object) {
			s.Object, s.size = n, size
		}
		return n.To == s.Object.To
	})
}

// expired reports whether expiry may have deleted a topic's records, by the noted retention or the present one.
func (c *check) expired(topic string, noted, newest int64) bool {
	if present, ok := c.o.Keep(topic); ok {
		noted = min(noted, present)
	}
	return time.Now().UnixMilli()-newest > noted
}

// findGone sorts the missing packs of a segment into the expired ones and a fault.
func (c *check) findGone(s *segment, index object.Index) error {
	before := s.gone
	s.gone = nil
	for _, part := range index {
		for _, p := range part.Packs {
			id := idOf(p.Name)
			if !part.Overlaps(s.Range) || slices.Contains(c.listed[family(p.Name)], id) {
				continue
			}
			expired := true
			for topic, keep := range p.Topics {
				expired = expired && c.expired(topic, keep, p.Newest)
			}
			if gone, err := c.explained(id, expired || slices.Contains(before, id)); err != nil {
				return err
			} else if gone {
				s.gone = append(s.gone, id)
			} else {
				s.fault = p.Name
			}
		}
	}
	return nil
}

func (c *check) explained(id uint64, expired bool) (bool, error) {
	if expired {
		return true, nil
	}
	marked, err := c.marked()
	return marked[id], err
}

// withoutIndex describes a segment whose index is missing. Expiry deletes an index only after all its packs.
func (c *check) withoutIndex(s *segment, next segment) error {
	var rows []queueRow
	expired := true
	s.eachRow(func(q queueKey, r row) {
		expired = expired && (r.blocks == 0 || c.expired(q.topic, r.keep, r.newest))
		r.blocks = 0
		rows = append(rows, queueRow{q, r})
	})
	gone, err := c.explained(idOf(s.Object), expired && (len(rows) > 0 || next.packs == 0))
	if gone {
		next.gone, next.packs = nil, 0
		next.setRows(rows)
	} else {
		next.fault = s.Object
	}
	*s = next
	return err
}
