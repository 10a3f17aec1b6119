package archiver

import (
	"context"
	"io"
	"slices"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
)

// buildSegmentFromTails shrinks a gap whose bytes have left the disk without a segment, but are archived as tails.
// Consumers read no tails, so it makes a segment from the tails at the gap's beginning, and returns that beginning. If
// there are no such tails, it returns up to where the gap has none.
func (u *uploader) buildSegmentFromTails(ctx context.Context, gap archive.Name, l archive.Log) (to int64, err error) {
	var names []archive.Name
	err = u.archive.List(ctx, archive.KindTail, gap.From, func(n archive.Name, _ int64) bool {
		if n.Epoch == gap.Epoch && n.Overlaps(gap.Range) && !slices.Contains(u.unreadableTails, n) {
			names = append(names, n)
		}
		return n.From < gap.To
	})
	tails := archive.CoverOf(l.History, names, archive.KindTail)
	covered := tails.Within(gap.Range)
	if err != nil || len(covered) == 0 {
		return gap.To, err
	} else if covered[0].From > gap.From {
		return covered[0].From, nil
	}
	index := archive.Name{Kind: archive.KindIndex, Range: covered[0], Epoch: gap.Epoch, Time: nowMillis()}
	index.To = min(index.To, index.From-index.From%l.FileSize+l.FileSize)
	log := &tailReader{ctx: ctx, archive: u.archive, tails: tails, unfetchedRange: index.Range}
	topics, _ := u.bestEffortRetentions(ctx, retentionsWait)
	segment, err := u.archive.WriteSegment(ctx, index, log, topics.ofTopic, &u.buffers.Buffers)
	if remote.Unreadable(log.err) {
		u.unreadableTails = append(u.unreadableTails, log.tails[0].Object)
		return gap.From, nil
	} else if err != nil {
		return gap.From, err
	}
	return gap.From, u.recordUpload(uploadedObject{segment.Index, segment.Packs}, segment.Size)
}

// tailReader reads a range of the log from tails that cover it. After an error, the first tail is the one that failed.
type tailReader struct {
	ctx            context.Context //nolint:containedctx // io.Reader has no place for it
	archive        *remote.Archive
	tails          archive.Cover
	unfetchedRange archive.Range // what has not been fetched yet
	buffered       []byte
	err            error
}

func (r *tailReader) Read(b []byte) (int, error) {
	for ; len(r.buffered) == 0; r.tails = r.tails[1:] {
		if len(r.tails) == 0 {
			return 0, io.EOF
		}
		r.err = r.archive.ReadPiece(r.ctx, r.tails[0], r.unfetchedRange, func(s object.Stretch) {
			r.buffered, r.unfetchedRange.From = s.Data, s.Range().To
		})
		if r.err != nil {
			return 0, r.err
		}
	}
	n := copy(b, r.buffered)
	r.buffered = r.buffered[n:]
	return n, nil
}
