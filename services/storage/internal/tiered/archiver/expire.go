package archiver

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

const (
	// A mark permits deletions for a day, so three passes see it ripe. The first pass leaves a start alone.
	firstExpiry, expireEvery = 10 * time.Minute, 8 * time.Hour
	// stretchSize is how many segments a pass holds at a time.
	stretchSize = 256
	// maxMarked bounds the names in all marks. What does not fit is marked days later.
	maxMarked = 1 << 20
)

// pass is one round of expiry. It reads only the segments that may have expired, which are the oldest ones that no pin
// keeps and that do not rest, and those that replace tails.
type pass struct {
	*session
	history  epochs.History
	fileSize int64
	topics   windowRetentions
	shortest int64
	// windowStart is the oldest time that could be restored when the pass began.
	windowStart int64
	// deletable has the packs whose marks can be ripe within this pass. Only they are recorded as expired.
	deletable map[archive.Name]bool
	// rest has all but the segments. tails are taken out of its names, and sorted by their ends.
	rest  remote.Listing
	tails []archive.Name
	// Pins keep the segments up to pinned, and points those beyond needed.
	pinned, needed int64
	young          bool // a segment has been met that is within the shortest retention, and so is each later one
	marked         int
	damaged        error
	cold, locked   tally
	refusals       int // the deletions that were refused or left out since the last one that succeeded
}

func (s *session) expire(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, s.o.scaled(listingLife), errChanged)
	defer cancel()
	p := &pass{session: s, needed: archive.End, windowStart: s.oldestTime()}
	var listed bool
	err := s.look(func(k *knowledge, l archive.Log) {
		p.history, p.fileSize, listed = l.History, l.FileSize, !k.listed.IsZero()
	})
	if err != nil || !listed {
		return errChanged
	}
	if p.topics.retentions, err = s.currentRetentions(ctx); err != nil { // The task of the points reports it.
		return errChanged
	}
	p.shortest, _ = p.topics.bounds()
	if err = p.run(ctx); ctx.Err() != nil {
		return errChanged
	}
	if err == nil {
		p.cold.addCold(p.rest)
		s.note(coldInExpiry, p.cold)
		p.noteLocked()
	}
	return cmp.Or(err, p.damaged)
}

func (p *pass) run(ctx context.Context) (err error) {
	if p.rest, err = p.objects.ForExpiry(ctx, archive.Range{From: archive.End, To: archive.End}); err != nil {
		return err
	}
	if !p.rest.Leads(p.epoch) {
		// The status is made from what the node knows, which an idle master does not renew.
		return p.look(func(k *knowledge, _ archive.Log) { k.listed = time.Time{} })
	}
	p.topics, err = p.withWindow(ctx, p.topics.retentions, p.rest.Contents, p.history)
	if errors.Is(err, bucket.ErrCold) {
		p.cold.add(err)
	} else if err != nil {
		return err
	}
	p.rests.renew(p.topics.exceptions(), p.windowStart)
	if err := p.loadRecord(ctx); err != nil {
		return err
	}
	p.rest.Names = slices.DeleteFunc(p.rest.Names, func(n archive.Name) bool {
		switch n.Kind {
		case archive.KindTail:
			p.tails = append(p.tails, n)
		case archive.KindPin:
			if archive.Holds(n, now()) {
				p.pinned = max(p.pinned, n.To)
			}
		case archive.KindPoint:
			p.needed = min(p.needed, n.From)
		default:
			p.marked += len(p.rest.Marked[n])
		}
		return n.Kind == archive.KindTail
	})
	p.findDeletable()
	err = p.decide(ctx, p.rest, func(n archive.Name) bool {
		return n.Kind == archive.KindPoint || n.Kind == archive.KindMark || n.Kind == archive.KindPin ||
			n.Kind == archive.KindExpired
	})
	for from := p.next(0); err == nil && from < archive.End; {
		var to int64
		to, err = p.stretch(ctx, from)
		from = p.next(to)
	}
	return err
}

// tailsAfter returns the tails that end beyond an offset.
func (p *pass) tailsAfter(offset int64) []archive.Name {
	i, _ := slices.BinarySearchFunc(p.tails, offset, func(n archive.Name, offset int64) int {
		return cmp.Or(cmp.Compare(n.To, offset), -1)
	})
	return p.tails[i:]
}

// next returns the first offset, from a given one on, after which something may be unneeded.
func (p *pass) next(offset int64) int64 {
	next := archive.End
	if !p.young {
		next = p.rests.skip(max(offset, p.pinned))
	}
	if tails := p.tailsAfter(offset); len(tails) > 0 {
		next = min(next, tails[0].To-1)
	}
	return next
}

// stretch expires the objects that end after an offset, and not after the one that it returns.
func (p *pass) stretch(ctx context.Context, from int64) (to int64, err error) {
	l := remote.Listing{Contents: p.rest.Contents, Sizes: map[archive.Name]int64{}, Damaged: map[archive.Name]error{}}
	l.Names, l.Packs = slices.Clone(l.Names), map[archive.Name][]archive.Pack{}
	if to, err = p.readIndexes(ctx, &l, from); err != nil {
		return 0, err
	}
	err = p.objects.List(ctx, archive.KindPack, from, func(n archive.Name, size int64) bool {
		if n.To <= to {
			l.Names, l.Sizes[n] = append(l.Names, n), size
		}
		return n.To <= to
	})
	if err == nil && from < p.needed {
		l.Beside, err = p.beside(ctx, archive.Range{From: from, To: to})
	}
	if err != nil {
		return 0, err
	}
	if p.needed < archive.End { // Above the first offset of a point, a master may still write segments.
		p.rests.learn(l.Contents, archive.Range{From: from, To: min(to, p.needed)}, p.windowStart)
	}
	l.TrustColdIndexes() // They get no rest, so that the next pass reads them again.
	p.cold.addCold(l)
	tails := p.tailsAfter(from)
	for _, n := range tails[:len(tails)-len(p.tailsAfter(to))] {
		l.Names, l.Sizes[n] = append(l.Names, n), p.rest.Sizes[n]
	}
	return to, p.decide(ctx, l, func(n archive.Name) bool { _, has := l.Sizes[n]; return has })
}

// beside returns the packs and indexes that end outside a stretch, and in its first or its last file.
func (p *pass) beside(ctx context.Context, ends archive.Range) (names []archive.Name, err error) {
	for _, kind := range []archive.Kind{archive.KindIndex, archive.KindPack} {
		err = p.objects.List(ctx, kind, ends.From-ends.From%p.fileSize, func(n archive.Name, _ int64) bool {
			near := n.From/p.fileSize <= ends.To/p.fileSize
			if near && (n.To <= ends.From || n.To > ends.To) {
				names = append(names, n)
			}
			return near
		})
		if err != nil {
			return nil, err
		}
	}
	return names, nil
}

// readIndexes adds the indexes after an offset while they matter, and returns up to which offset it has them all.
func (p *pass) readIndexes(ctx context.Context, l *remote.Listing, from int64) (to int64, err error) {
	var indexes []archive.Name
	to = archive.End
	err = p.objects.List(ctx, archive.KindIndex, from, func(n archive.Name, size int64) bool {
		if len(indexes) >= stretchSize && n.To > indexes[len(indexes)-1].To {
			to = n.To - 1
			return false
		}
		indexes, l.Sizes[n] = append(indexes, n), size
		return true
	})
	for i := 0; err == nil && i < len(indexes); i++ {
		n := indexes[i]
		tails := p.tailsAfter(n.From)
		mayExpire := !p.young && n.To > p.pinned && p.rests.skip(n.To-1) < n.To
		matters := mayExpire || len(tails) > 0 && tails[0].To <= n.To
		if !matters && n.To > from+1 && (i == 0 || n.To > indexes[i-1].To) {
			return n.To - 1, nil
		}
		l.Names = append(l.Names, n)
		if l.Packs[n], err = p.readPacks(ctx, n); errors.Is(err, bucket.ErrCold) {
			l.Damaged[n], err = err, nil
		}
	}
	return to, err
}

// readPacks returns none for a damaged index. The rules then keep everything in its stretch.
func (p *pass) readPacks(ctx context.Context, n archive.Name) ([]archive.Pack, error) {
	index, err := p.objects.ReadIndex(ctx, n)
	if errors.Is(err, object.ErrDamaged) || errors.Is(err, bucket.ErrNoObject) {
		p.damaged = errDamagedIndex.With("key", p.objects.Key(n))
		return nil, nil
	}
	packs := index.Packs()
	for i, pack := range packs {
		// One entry stands for all topics, which bounds the memory.
		if len(pack.Topics) > 0 {
			keep, age := p.topics.ofPack(pack), p.windowStart-pack.Newest
			if age > keep && p.deletable[pack.Name] {
				p.expired.AddPack(pack, p.pinned)
			}
			packs[i].Topics = map[string]int64{"": keep}
			p.young = p.young || age <= p.shortest
		}
	}
	p.young = p.young || n.To > p.needed
	return packs, err
}

// decide marks and deletes those objects of a listing that pass a test. The marks need not be added to what the node
// knows, as they name nothing that covers the log beyond its floor alone.
func (p *pass) decide(ctx context.Context, l remote.Listing, test func(archive.Name) bool) error {
	l.Marked = marksOf(l.Marked, test)
	// The window begins where it did when the indexes were read, or the rules could delete a pack that the record lacks.
	at := now()
	policy := archive.Policy{Window: at - p.windowStart, Topics: map[string]int64{}, Hour: p.o.Hour.Milliseconds()}
	mark, remove := l.Expire(p.history, policy, at)
	other := func(n archive.Name) bool { return !test(n) }
	// The oldest objects go first, as their locks end first.
	slices.SortStableFunc(remove, func(a, b archive.Name) int { return cmp.Compare(a.Time, b.Time) })
	p.refusals = 0
	remove = slices.DeleteFunc(remove, func(n archive.Name) bool {
		return other(n) || n.Kind == archive.KindPack && !p.deletable[n]
	})
	if err := p.saveRecord(ctx, remove); err != nil {
		return err
	}
	for _, n := range remove {
		if n.Kind == archive.KindPack { // A pass can last for hours, and a longer retention must save what is left.
			if topics, err := p.currentRetentions(ctx); err != nil || !maps.Equal(topics.own, p.topics.own) {
				return errChanged
			}
		}
		if err := p.delete(ctx, n, l.Sizes[n]); err != nil {
			return err
		}
	}
	mark = slices.DeleteFunc(mark, other)
	if mark = mark[:min(len(mark), max(maxMarked-p.marked, 0))]; len(mark) == 0 {
		return nil
	}
	p.marked += len(mark)
	_, size, err := p.objects.Write(ctx, archive.Name{Kind: archive.KindMark, Epoch: p.epoch, Time: now()},
		object.EncodeMark(mark))
	if err == nil {
		p.mu.Lock()
		defer p.unlock()
		p.size.bytes += size
	}
	return err
}
