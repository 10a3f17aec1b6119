package archiver

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
)

// This file keeps damaged records out of the archive. An upload takes them from earlier uploads or from other nodes. If
// no sound copy can be found, the upload goes on, as the rest of the log needs it. Its range is then a doubt, and the
// master uploads the objects again as soon as it has better bytes.

const (
	// maxDoubts bounds the ranges that wait. Beyond it, the next master finds the damaged ones in the indexes.
	maxDoubts = 1 << 17
	// longestMendPause is the longest time between two searches for a sound copy.
	longestMendPause = 10 * time.Minute
)

// doubts are ranges of the log in which the archive may have wrong bytes. Each lies in one file, and divides no sound
// record.
type doubts struct {
	mu     sync.Mutex
	ranges []archive.Range
	urgent bool // a repair has added a range
}

func (d *doubts) add(urgent bool, ranges ...archive.Range) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ranges = append(d.ranges, ranges[:min(len(ranges), maxDoubts-len(d.ranges))]...)
	d.urgent = d.urgent || urgent
}

// take removes and returns all ranges, if they are due or urgent.
func (d *doubts) take(due bool) (ranges []archive.Range) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if due || d.urgent {
		ranges, d.ranges, d.urgent = d.ranges, nil, false
	}
	slices.SortFunc(ranges, func(a, b archive.Range) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To))
	})
	return slices.Compact(ranges)
}

// Repaired says that complete records within one file of the log have been repaired. The master then compares the
// archive with them, and uploads again what differs. The call does not wait.
func (a *Archiver) Repaired(from, to int64) {
	a.doubts.add(true, archive.Range{From: from, To: to})
	if s := a.session.Load(); s != nil {
		s.wakePack.Send()
	}
}

// Mend implements [object.Mender].
func (r *reader) Mend(local object.Stretch) error {
	damage := local.Damage()
	if len(damage) == 0 {
		return nil
	}
	for _, d := range damage {
		if r.o.Suspect != nil {
			r.o.Suspect(d.From)
		}
	}
	uploaded, err := r.uploadsOf(r.ctx, local.Range())
	if err == nil {
		damage, err = r.objects.Mend(r.ctx, local, uploaded)
	}
	if err != nil || len(damage) == 0 {
		return err
	}
	if from := damage[0].From; r.o.Copies != nil {
		for _, data := range r.o.Copies(r.ctx, from, damage[len(damage)-1].To) {
			local.Take(object.Stretch{From: from, Data: data}, damage...)
		}
	}
	if r.written.Err() != nil { // The copies may be of the history that has replaced this one.
		return errChanged
	}
	r.doubts.add(false, local.Damage()...)
	return nil
}

// uploadsOf lists the tails and the segments that have bytes of a range within one file.
func (s *session) uploadsOf(ctx context.Context, r archive.Range) (archive.Cover, error) {
	var names []archive.Name
	var log archive.Log
	err := s.look(func(_ *knowledge, l archive.Log) { log = l })
	for _, kind := range []archive.Kind{archive.KindTail, archive.KindIndex} {
		if err != nil {
			return nil, err
		}
		err = s.objects.List(ctx, kind, r.From, func(n archive.Name, _ int64) bool {
			if n.Overlaps(r) {
				names = append(names, n)
			}
			return n.From/log.FileSize <= r.From/log.FileSize
		})
	}
	return archive.CoverOf(log.History, names, archive.KindTail, archive.KindIndex), err
}

// mending is the state of the packer's work on the doubts. No other task does that work, so that no segment with the
// old bytes is under way meanwhile.
type mending struct {
	inherited bool // the indexes of earlier masters have been searched for damage
	pause     time.Duration
	notBefore time.Time
}

// mendArchive settles the doubts that are due. Its failures hold up no other upload.
func (p *packer) mendArchive(ctx context.Context) {
	m := &p.mending
	var ready bool
	var log archive.Log
	_ = p.look(func(k *knowledge, l archive.Log) { // After the end of the session, the doubts wait for the next one.
		log, ready = l, k.began() != 0 && l.Readable >= l.History.Last().Start
	})
	if !ready || p.last {
		return
	}
	if !m.inherited {
		m.inherited = true
		p.inheritDoubts(ctx)
	}
	due := p.doubts.take(!time.Now().Before(m.notBefore))
	if len(due) == 0 {
		return
	}
	var err error
	for i, r := range due {
		// The packs of bytes that are not readable yet will be made from the repaired log.
		if r.To = min(r.To, log.Readable); r.From < log.First || r.From >= r.To {
			continue
		}
		if err = p.settle(ctx, r); err != nil {
			p.doubts.add(false, due[i:]...)
			break
		}
	}
	if m.pause = min(max(2*m.pause, p.o.Interval), longestMendPause); err != nil {
		m.pause = min(m.pause, longestRetry)
	}
	m.notBefore = time.Now().Add(m.pause)
	if ctx.Err() == nil && !errors.Is(err, errChanged) {
		p.report(taskMend, err)
	}
}

// inheritDoubts adds the damage that the indexes of the local log show.
func (p *packer) inheritDoubts(ctx context.Context) {
	var ranges []archive.Range
	_ = p.look(func(k *knowledge, l archive.Log) { // The next session does the same.
		for _, index := range archive.CoverOf(l.History, k.Names, archive.KindIndex) {
			for _, pack := range k.Packs[index.Object] {
				for _, r := range pack.NoRecords {
					if r.From >= l.First && index.Overlaps(r) {
						ranges = append(ranges, index.Intersect(r))
					}
				}
			}
		}
	})
	p.doubts.add(false, slices.DeleteFunc(ranges, func(r archive.Range) bool {
		head := make([]byte, min(r.To-r.From, object.FillerHead))
		return p.o.Node.ReadAt(ctx, head, r.From) == nil && object.IsFiller(head, r.To-r.From)
	})...)
}

// readMended returns the best bytes that can be had for a range of the log.
func (p *packer) readMended(ctx context.Context, r archive.Range) (object.Stretch, error) {
	log := &reader{session: p.session, ctx: ctx, at: r.From}
	local := object.Stretch{From: r.From, Data: make([]byte, r.To-r.From)}
	if _, err := io.ReadFull(log, local.Data); err != nil {
		return local, err
	}
	return local, log.Mend(local)
}

// settle uploads the objects again that differ from the sound records of a range.
func (p *packer) settle(ctx context.Context, r archive.Range) error {
	best, err := p.readMended(ctx, r)
	if err != nil || slices.Contains(best.Damage(), r) {
		return err
	}
	uploaded, err := p.uploadsOf(ctx, r)
	if err != nil {
		return err
	}
	for _, piece := range uploaded {
		if slices.ContainsFunc(uploaded, func(later archive.Piece) bool {
			return later.Range == piece.Range && later.Object.Kind == piece.Object.Kind &&
				later.Object.Time > piece.Object.Time
		}) {
			continue
		}
		var differs bool
		err := p.objects.ReadPiece(ctx, piece, r, func(archived object.Stretch) {
			differs = archived.Take(best, archived.Range()) || differs
		})
		if differs || remote.Unreadable(err) {
			err = p.uploadAgain(ctx, piece)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// uploadAgain writes a piece under a later time, so that readers prefer the new object. The old one expires as usual.
func (p *packer) uploadAgain(ctx context.Context, piece archive.Piece) error {
	n := piece.Object
	n.Range, n.Time = piece.Range, max(now(), n.Time+1)
	p.o.Log.InfoContext(ctx, "repaired records are archived again", "kind", n.Kind, "from", n.From, "to", n.To)
	if n.Kind == archive.KindTail {
		tail, err := p.readMended(ctx, n.Range)
		if err != nil {
			return err
		}
		return p.write(ctx, n, tail.Data)
	}
	topics, _ := p.likelyRetentions(ctx, retentionsWait)
	log := &reader{session: p.session, ctx: ctx, at: n.From, paced: math.MaxInt64}
	segment, err := p.objects.WriteSegment(ctx, n, log, topics.noted, &p.buffers.Buffers)
	if err != nil {
		return err
	}
	return p.confirmed(confirmation{segment.Index, segment.Packs}, segment.Size)
}
