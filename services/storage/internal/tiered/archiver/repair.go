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
// no valid copy can be found, the upload goes on, as the rest of the log needs it. Its range is then suspect, and the
// master uploads the objects again as soon as it has better bytes.

const (
	// maxSuspectRanges bounds the ranges that wait for a repair. The next master finds further ones in the indexes.
	maxSuspectRanges = 1 << 17
	// maxRepairPause is the longest time between two searches for a valid copy.
	maxRepairPause = 10 * time.Minute
)

// suspectRanges are ranges of the log in which the archive may have wrong bytes. Each lies in one file, and divides no
// valid record.
type suspectRanges struct {
	mu             sync.Mutex
	ranges         []archive.Range
	hasUrgentRange bool // a repair has added a range
}

func (d *suspectRanges) add(urgent bool, ranges ...archive.Range) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ranges = append(d.ranges, ranges[:min(len(ranges), maxSuspectRanges-len(d.ranges))]...)
	d.hasUrgentRange = d.hasUrgentRange || urgent
}

// take removes and returns all ranges, if they are due or urgent.
func (d *suspectRanges) take(due bool) (ranges []archive.Range) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if due || d.hasUrgentRange {
		ranges, d.ranges, d.hasUrgentRange = d.ranges, nil, false
	}
	slices.SortFunc(ranges, func(a, b archive.Range) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To))
	})
	return slices.Compact(ranges)
}

// OnLogRepaired says that complete records within one file of the log have been repaired. The master then compares the
// archive with them, and uploads again what differs. The call does not wait.
func (a *Archiver) OnLogRepaired(from, to int64) {
	a.suspectRanges.add(true, archive.Range{From: from, To: to})
	if s := a.session.Load(); s != nil {
		s.wakeSegmentWriter.Send()
	}
}

// Mend implements [object.Mender].
func (r *logReader) Mend(local object.Stretch) error {
	damage := local.Damage()
	if len(damage) == 0 {
		return nil
	}
	for _, d := range damage {
		if r.opts.OnLocalLogDamage != nil {
			r.opts.OnLocalLogDamage(d.From)
		}
	}
	uploaded, err := r.listObjectsCovering(r.ctx, local.Range())
	if err == nil {
		damage, err = r.archive.Mend(r.ctx, local, uploaded)
	}
	if err != nil || len(damage) == 0 {
		return err
	}
	if from := damage[0].From; r.opts.ReadFromPeers != nil {
		for _, data := range r.opts.ReadFromPeers(r.ctx, from, damage[len(damage)-1].To) {
			local.Take(object.Stretch{From: from, Data: data}, damage...)
		}
	}
	if r.writtenMark.Err() != nil { // The copies may be of the history that has replaced this one.
		return errLogChanged
	}
	r.suspectRanges.add(false, local.Damage()...)
	return nil
}

// listObjectsCovering lists the tails and the segments that have bytes of a range within one file.
func (s *session) listObjectsCovering(ctx context.Context, r archive.Range) (archive.Cover, error) {
	var names []archive.Name
	var log archive.Log
	err := s.withInventory(func(_ *bucketInventory, l archive.Log) { log = l })
	for _, kind := range []archive.Kind{archive.KindTail, archive.KindIndex} {
		if err != nil {
			return nil, err
		}
		err = s.archive.List(ctx, kind, r.From, func(n archive.Name, _ int64) bool {
			if n.Overlaps(r) {
				names = append(names, n)
			}
			return n.From/log.FileSize <= r.From/log.FileSize
		})
	}
	return archive.CoverOf(log.History, names, archive.KindTail, archive.KindIndex), err
}

// repairState is the state of the segmentWriter's repairs. No other task repairs, so no segment with the old bytes is
// being uploaded meanwhile.
type repairState struct {
	indexesSearched bool // the indexes of earlier masters have been searched for damage
	pause           time.Duration
	notBefore       time.Time
}

// repairArchive repairs the suspect ranges that are due. Its failures hold up no other upload.
func (p *segmentWriter) repairArchive(ctx context.Context) {
	m := &p.repairs
	var ready bool
	var log archive.Log
	_ = p.withInventory(func(k *bucketInventory, l archive.Log) { // If the session has ended, the next one repairs.
		log, ready = l, k.archiveCreatedAt() != 0 && l.Readable >= l.History.Last().Start
	})
	if !ready || p.stopping {
		return
	}
	if !m.indexesSearched {
		m.indexesSearched = true
		p.findSuspectsInIndexes(ctx)
	}
	due := p.suspectRanges.take(!time.Now().Before(m.notBefore))
	if len(due) == 0 {
		return
	}
	var err error
	for i, r := range due {
		// The packs of bytes that are not readable yet will be made from the repaired log.
		if r.To = min(r.To, log.Readable); r.From < log.First || r.From >= r.To {
			continue
		}
		if err = p.repairRange(ctx, r); err != nil {
			p.suspectRanges.add(false, due[i:]...)
			break
		}
	}
	if m.pause = min(max(2*m.pause, p.opts.UploadInterval), maxRepairPause); err != nil {
		m.pause = min(m.pause, longestRetry)
	}
	m.notBefore = time.Now().Add(m.pause)
	if ctx.Err() == nil && !errors.Is(err, errLogChanged) {
		p.recordTaskResult(taskRepair, err)
	}
}

// findSuspectsInIndexes adds the damaged ranges that the archive's indexes show within the local log.
func (p *segmentWriter) findSuspectsInIndexes(ctx context.Context) {
	var ranges []archive.Range
	_ = p.withInventory(func(k *bucketInventory, l archive.Log) { // The next session does the same.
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
	p.suspectRanges.add(false, slices.DeleteFunc(ranges, func(r archive.Range) bool {
		head := make([]byte, min(r.To-r.From, object.FillerHead))
		return p.opts.Node.ReadAt(ctx, head, r.From) == nil && object.IsFiller(head, r.To-r.From)
	})...)
}

// readWithValidCopies returns a range of the log, with damaged records replaced by valid copies where there are any.
func (p *segmentWriter) readWithValidCopies(ctx context.Context, r archive.Range) (object.Stretch, error) {
	log := &logReader{session: p.session, ctx: ctx, offset: r.From}
	local := object.Stretch{From: r.From, Data: make([]byte, r.To-r.From)}
	if _, err := io.ReadFull(log, local.Data); err != nil {
		return local, err
	}
	return local, log.Mend(local)
}

// repairRange uploads the objects again that differ from the valid records of a range.
func (p *segmentWriter) repairRange(ctx context.Context, r archive.Range) error {
	best, err := p.readWithValidCopies(ctx, r)
	if err != nil || slices.Contains(best.Damage(), r) {
		return err
	}
	uploaded, err := p.listObjectsCovering(ctx, r)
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
		err := p.archive.ReadPiece(ctx, piece, r, func(archived object.Stretch) {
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
func (p *segmentWriter) uploadAgain(ctx context.Context, piece archive.Piece) error {
	n := piece.Object
	n.Range, n.Time = piece.Range, max(nowMillis(), n.Time+1)
	p.opts.Log.InfoContext(ctx, "repaired records are archived again", "kind", n.Kind, "from", n.From, "to", n.To)
	if n.Kind == archive.KindTail {
		tail, err := p.readWithValidCopies(ctx, n.Range)
		if err != nil {
			return err
		}
		return p.uploadObject(ctx, n, tail.Data)
	}
	topics, _ := p.bestEffortRetentions(ctx, retentionsWait)
	log := &logReader{session: p.session, ctx: ctx, offset: n.From, pacedBelow: math.MaxInt64}
	segment, err := p.archive.WriteSegment(ctx, n, log, topics.ofTopic, &p.buffers.Buffers)
	if err != nil {
		return err
	}
	return p.recordUpload(uploadedObject{segment.Index, segment.Packs}, segment.Size)
}
