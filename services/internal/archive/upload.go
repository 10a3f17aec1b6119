package archive

import "github.com/tandemlog/tandem/services/internal/epochs"

// segmentAge is the time after which the tails of an unfinished file are packed.
const segmentAge = hour

// Log is the state of a node's local log.
type Log struct {
	History epochs.History
	// First is its first offset, and Readable the offset up to which consumers see messages.
	First, Readable int64
	// FileSize is the size of its files, and is positive.
	FileSize int64
}

// Floor returns the offset below which the archive needs nothing more from a log: the highest first offset of its
// points. What lies below has been in a segment or is a recorded gap, and may have expired since.
func (c Contents) Floor(l Log) int64 {
	var floor int64
	for _, n := range c.Names {
		if n.Kind == KindPoint && n.To <= l.Readable && n.IsPointOf(l.History) {
			floor = max(floor, n.From)
		}
	}
	return floor
}

// Uploads returns what a master writes next: its epoch, or a gap, or else at most one tail and one index, which may be
// written at the same time. An index stands for its segment, whose packs go first. The caller fills in the sums, and
// may end a tail at an earlier record. It asks once in each interval, and again at once while it has a backlog.
// Only the epoch is written while a mark is unread, as everything would seem to be missing.
func (c Contents) Uploads(l Log, now int64) []Name {
	if len(l.History) == 0 {
		return nil
	}
	if own := l.History.Last().Key(); !c.announced(own) {
		return []Name{{Kind: KindEpoch, Epoch: own, Time: now}}
	}
	if c.hasUnreadMark() {
		return nil
	}
	lasting, floor := c.Lasting(), c.Floor(l)
	if r, ok := c.accounted(l.History, lasting).Lacks(Range{floor, l.First}); ok {
		return []Name{firstPart(l.History, KindGap, r, now)}
	}
	local := Range{max(floor, l.First), l.Readable}
	segment, due := l.nextSegment(lasting, local, now)
	var next []Name
	// Bytes that are about to be packed need no tail, or a backlog would travel twice.
	if r, ok := CoverOf(l.History, lasting, KindIndex, KindTail).Lacks(local); ok && (!due || r.From != segment.From) {
		next = append(next, l.part(KindTail, r, now))
	}
	if due {
		next = append(next, segment)
	}
	return next
}

// accounted returns the bytes that need no new gap when they have left the disk.
func (c Contents) accounted(h epochs.History, lasting []Name) Cover {
	return CoverOf(h, append(PartsOf(h, KindGap, c.Had, 0), lasting...), KindIndex, KindGap)
}

// part returns a name for the beginning of r, as far as it lies in one file and one epoch.
func (l Log) part(kind Kind, r Range, now int64) Name {
	r.To = min(r.To, r.From-r.From%l.FileSize+l.FileSize)
	return firstPart(l.History, kind, r, now)
}

// nextSegment returns the index for the first bytes that have none, and whether their segment has ended.
func (l Log) nextSegment(lasting []Name, local Range, now int64) (Name, bool) {
	r, ok := CoverOf(l.History, lasting, KindIndex).Lacks(local)
	if !ok {
		return Name{}, false
	}
	n := l.part(KindIndex, r, now)
	if n.To < l.Readable || n.To%l.FileSize == 0 || n.Epoch != l.History.Last().Key() {
		return n, true
	}
	for _, p := range CoverOf(l.History, lasting, KindTail) {
		if !p.within(n.Range).empty() && now-p.Object.Time >= segmentAge {
			return n, true
		}
	}
	return n, false
}

// Source is a master of which a point is taken. It goes on working between the calls.
type Source interface {
	// First returns the higher of the log's first offset and the [Contents.Floor].
	First() int64
	// SaveOffsets copies the consumer offsets into the point's content.
	SaveOffsets()
	// Readable returns the offset up to which consumers see messages.
	Readable() int64
	// SaveTables copies the topics, and all other tables, into the point's content.
	SaveTables()
	// Now returns the time.
	Now() int64
}

// TakePoint reads a master in the order of rule 4, and returns the point's name without its sum. The caller drops the
// point if the epoch has ended meanwhile.
func TakePoint(e epochs.Key, s Source) Name {
	first := s.First()
	s.SaveOffsets()
	end := s.Readable()
	s.SaveTables()
	return Name{Kind: KindPoint, Range: Range{first, end}, Epoch: e, Time: s.Now()}
}

// MayWrite reports whether a point may be written: the archive has its range, and accounts for all bytes before it.
// A point that waits while the log's first offset moves on may never get there; the caller then takes a new one.
func (c Contents) MayWrite(l Log, point Name) bool {
	lasting := c.Lasting()
	return point.Epoch == l.History.Last().Key() && c.announced(point.Epoch) &&
		c.accounted(l.History, lasting).has(Range{c.Floor(l), point.From}) &&
		CoverOf(l.History, lasting, KindIndex, KindTail).has(point.Range)
}

// MayRemove reports whether a master or slave may remove its files below an offset without a loss to the archive.
func (c Contents) MayRemove(l Log, offset int64) bool {
	return offset <= l.Readable &&
		CoverOf(l.History, c.Lasting(), KindIndex).has(Range{max(l.First, c.Floor(l)), offset})
}
