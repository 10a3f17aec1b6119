package store

import (
	"context"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

// This file chooses the messages of a queue that a read takes.

// maxScan bounds the units that one Get looks at, so that a filter that matches nothing ends.
const maxScan = 16384

// maxRejectedBytes bounds the records that one Get checks and passes over for its Select.
const maxRejectedBytes = 16 << 20

// selectedUnit is a unit whose record a read takes, unless it has another tag of the same hash.
type selectedUnit struct {
	queue.Unit
	queueOffset int64
}

// selectUnits appends the units that a read takes to picks, returns the size of their records, and moves r.Next.
func (s *Store) selectUnits(
	ctx context.Context, q *queue.Queue, g *Get, r *GetResult, picks []selectedUnit,
) (_ []selectedUnit, used int, _ error) {
	var units [64]queue.Unit
	first, end, rejected := s.log.FirstOffset(), s.log.End(), 0
	for scanned := 0; scanned < maxScan && r.Next < r.Max && ctx.Err() == nil; {
		n, err := g.readUnits(q, r.Next, units[:min(int64(len(units)), r.Max-r.Next)])
		if err != nil && len(picks) > 0 && !g.NonBlocking { // The next read meets the error.
			return picks, used, nil
		}
		if err != nil || n == 0 {
			return picks, used, err
		}
		scanned += n
		for _, u := range units[:n] {
			// A filter must not pass over a unit whose tags code means nothing.
			wrong := !u.Valid() || u.LogOffset < first || u.LogOffset > end-int64(u.Size)
			switch size := int(u.Size); {
			case u.Blank():
			case wrong && len(picks) > 0:
				return picks, used, nil
			case wrong:
				return nil, 0, fmtQueue(outsideOfLog(u), q, r.Next)
			case !g.Filter.MatchCode(u.TagsCode):
			case !g.hasRoom(picks, used+size, r.Next), rejected >= maxRejectedBytes:
				return picks, used, nil
			case g.Select != nil && s.rejects(q, g, selectedUnit{u, r.Next}):
				rejected += size
			case size > g.MaxFirstBytes:
				tooLarge := ErrTooLargeForReply.With("queue_offset", r.Next).With("size", size)
				return nil, 0, tooLarge.With("limit", g.MaxFirstBytes)
			case g.lacksMemoryFor(size):
				r.NeededBytes = size
				return picks, used, nil
			default:
				picks, used = append(picks, selectedUnit{u, r.Next}), used+size
			}
			r.Next++
		}
	}
	return picks, used, ctx.Err()
}

// hasRoom reports whether a read takes the message at a queue offset, with which its records have so many bytes.
func (g *Get) hasRoom(picks []selectedUnit, bytes int, queueOffset int64) bool {
	return len(picks) == 0 || bytes <= g.MaxBytes && len(picks) < g.MaxMessages &&
		(g.MaxSpan == 0 || queueOffset-picks[0].queueOffset < g.MaxSpan)
}

// rejects checks a record where it lies, and reports whether Select rejects it. In doubt, the ordinary read decides.
func (s *Store) rejects(q *queue.Queue, g *Get, p selectedUnit) bool {
	if !s.log.Cached(p.LogOffset, int(p.Size)) {
		return false
	}
	b, release, err := s.log.View(p.LogOffset, int(p.Size))
	if err != nil {
		return false
	}
	defer release()
	var v record.View
	checks := record.CheckOptions{CRC: true, Offset: true, SkipBody: true} // The body has no bearing on the verdict.
	_, kind, err := record.CheckView(b, p.LogOffset, checks, &v)
	return err == nil && kind == record.Record && isRecordOf(&v, q, p) && !g.Select(v.Properties)
}

func (g *Get) lacksMemoryFor(size int) bool { return g.ReservedBytes > 0 && size > g.ReservedBytes }

// readUnits reads the next units of a queue.
func (g *Get) readUnits(q *queue.Queue, from int64, units []queue.Unit) (int, error) {
	if g.NonBlocking {
		if from-g.QueueOffset > maxScanAtOnce {
			return 0, ErrWouldBlock
		}
		return q.ReadCached(from, units)
	}
	n, err := q.Read(from, units)
	if err != nil { // The error must concern the first unit, and the fault may lie in the next file.
		return q.Read(from, units[:1])
	}
	return n, nil
}
