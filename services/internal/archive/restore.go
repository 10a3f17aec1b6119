package archive

import (
	"math"
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// End is the time that stands for the end of the archive.
const End int64 = math.MaxInt64

// The reasons why a restore is not possible. If an earlier time can be restored, the error has it as "last_good_time".
var (
	// ErrAmbiguous asks the operator to choose among [Contents.Newest] and [Contents.Rivals].
	ErrAmbiguous = errdefs.New(errdefs.FailedPrecondition, "ARCHIVE_AMBIGUOUS",
		"several masters have written to the archive with the same epoch number").WithRemedy("choose one of the epochs")
	// ErrNoEpoch is an empty archive, or one without the chosen epoch.
	ErrNoEpoch = errdefs.New(errdefs.NotFound, "ARCHIVE_NO_EPOCH", "the archive has no such epoch").
			WithRemedy("check the address of the archive, and the choice of the epoch")
	// ErrNoPoint is a time before the first point of the history.
	ErrNoPoint = errdefs.New(errdefs.OutOfRange, "ARCHIVE_NO_POINT", "the archive has no point at or before this time").
			WithRemedy("choose a later time or an earlier epoch")
	// ErrTooLate is a time that the archive is not known to have reached.
	ErrTooLate = errdefs.New(errdefs.OutOfRange, "ARCHIVE_TOO_LATE", "the archive ends before this time").
			WithRemedy("restore to the end of the archive")
	// ErrGap is a restore across a recorded gap.
	ErrGap = errdefs.New(errdefs.DataLoss, "ARCHIVE_GAP", "a part of the log was removed before it was archived").
		WithRemedy("restore to a time before or after the gap")
	// ErrMissing is a restore that needs an object which the bucket has lost.
	ErrMissing = errdefs.New(errdefs.DataLoss, "ARCHIVE_MISSING", "an object of the archive is missing").
			WithRemedy("put the object back, or restore to the last good time")
)

// Plan is a restore. The caller writes the records of the pieces in their order, until [Plan.EndsBefore] one of them.
type Plan struct {
	History epochs.History
	Point   Name
	Time    int64
	// Pieces are parts of tails and segments. They follow each other from the point's first offset on.
	Pieces []Piece
	// Short, unless it is nil, fails the restore if the pieces run out before a record has ended it. Names do not show
	// store times, so only the records can tell whether the archive reaches the time.
	Short error
}

// EndsBefore reports whether the restored log ends before the record with this offset and store time.
func (p Plan) EndsBefore(offset, storeTime int64) bool {
	return offset >= p.Point.To && storeTime > p.Time
}

// History returns the history of the epoch with an id. The id 0 stands for the newest epoch. It returns
// [ErrMissing] if other objects show a newest epoch whose own object is lost or unread.
func (c Contents) History(id uint64) (epochs.History, error) {
	if newest := c.Newest(); id == 0 && len(newest) > 0 {
		if len(newest) > 1 {
			return nil, ErrAmbiguous.With("epochs", newest)
		}
		id = newest[0].ID
	}
	for _, n := range c.all(KindEpoch) {
		if h := c.Histories[n]; n.Epoch.ID == id && h.Last().Key() == n.Epoch {
			return h, nil
		}
	}
	if slices.ContainsFunc(c.Newest(), func(e epochs.Key) bool { return e.ID == id }) {
		return nil, ErrMissing.With("epoch", id).WithRemedy("put the epoch's object back, or choose an earlier epoch")
	}
	return nil, ErrNoEpoch.With("id", id)
}

// Restore plans the restore of a history to a time, or to the [End]. A caller that finds an object damaged takes it out
// of the names and asks again, as other objects may have the same bytes.
func (c Contents) Restore(h epochs.History, time int64) (Plan, error) {
	points := c.Points(h)
	point, ok := pointAt(points, time)
	if !ok {
		return Plan{}, ErrNoPoint.With("time", time)
	}
	cover := CoverOf(h, c.committed(c.Names), KindIndex, KindTail)
	pieces, reach := cover.chain(point.From)
	plan := Plan{History: h, Point: point, Time: time, Pieces: pieces}
	cause := c.breakAt(h, points, reach)
	switch {
	case cause == nil && time == End:
		return plan, nil
	case reach < point.To || time == End:
		return Plan{}, withLastGood(cause, points, cover, time)
	case point.Time == time || slices.ContainsFunc(points, func(p Name) bool {
		return p.Epoch == h.Last().Key() && p.Time > time && p.To <= reach
	}):
		return plan, nil
	case cause == nil:
		cause = ErrTooLate
	}
	plan.Short = withLastGood(cause, points, cover, time)
	return plan, nil
}

// breakAt returns why the archive does not continue at an offset, or nil if nothing shows that the log went on.
func (c Contents) breakAt(h epochs.History, points []Name, offset int64) *errdefs.Error {
	switch {
	case CoverOf(h, c.Names, KindGap).has(Range{offset, offset + 1}):
		return ErrGap.With("offset", offset)
	case slices.ContainsFunc(points, func(p Name) bool { return p.To > offset }),
		slices.ContainsFunc(CoverOf(h, c.Names, KindIndex, KindTail, KindGap),
			func(p Piece) bool { return p.To > offset }):
		return ErrMissing.With("offset", offset)
	}
	return nil
}

// withLastGood adds the time of the newest point that can be restored and is not later than a time.
func withLastGood(err *errdefs.Error, points []Name, cover Cover, time int64) error {
	covered := cover.merged()
	for _, p := range points {
		if p.Time > time {
			continue
		}
		if covered.has(p.Range) {
			return err.With("last_good_time", p.Time)
		}
		time = p.Time - 1 // A restore to a later time would choose this point again.
	}
	return err
}

// PinLife is how long a pin holds. A restored group renews its pins, so one that is gone holds nothing for ever.
const PinLife = 30 * day

// Holds reports whether a name is a pin that has not lapsed.
func Holds(n Name, now int64) bool { return n.Kind == KindPin && now-n.Time < PinLife }

// Pin returns the pin, without its sum, by which a restored group keeps its parent's objects below an offset. The
// epoch is the first one of the restored group, so its id is that group's log id.
func Pin(child epochs.Key, offset, now int64) Name {
	return Name{Kind: KindPin, Range: Range{0, offset}, Epoch: child, Time: now}
}
