package restore

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

const giveUpRemedy = "put the objects back, and remove any lifecycle rule of the bucket that deletes them; " +
	"if they are lost, run `tandemctl archive give-up`"

// The losses that only the record of expiry shows.
var (
	errLostSegments = archive.ErrMissing.WithMsg("older messages are missing, and they have not expired").
			WithRemedy(giveUpRemedy)
	errLostPack = archive.ErrMissing.WithMsg("a pack is missing, and its messages have not expired").
			WithRemedy(giveUpRemedy)
	errLostPoint = archive.ErrMissing.
			WithMsg("a point is missing, so a restore to its time fails or gets older topics and offsets").
			WithRemedy("put the object back, or wait until its time has left the restore window")
	errLostParent = archive.ErrMissing.WithMsg("the log that has this log's older messages is missing").
			WithRemedy("put its objects back, or give its messages up with `tandemctl archive give-up`")
)

// problems returns what is wrong with a history, besides what [List] finds.
func (v *verifier) problems(ctx context.Context, s Source, h epochs.History) ([]error, error) {
	expired, err := v.archive.Expired(ctx, h)
	if err != nil || expired.Partial { // The summary already names a cold record.
		return nil, err
	}
	all, err := v.lostParents(ctx, s, h)
	all = slices.Concat(all, v.lostMessages(h, expired), v.lostBehindTails(h, expired), v.lostPoints(h, expired))
	if !s.AllowDamage {
		all = append(all, v.damagedRecords(h)...)
	}
	return all, err
}

// lostMessages returns a problem for each pack and each range before the window that is missing without an explanation.
func (v *verifier) lostMessages(h epochs.History, expired archive.Expired) (problems []error) {
	l, older := v.listing, archive.Range{}
	for i, p := range l.Points(h) {
		if i == 0 || p.From < older.To {
			older.To = p.From
		}
	}
	names := slices.Concat(l.Names, expired.Segments)
	// Packs count, because their lost index is reported with them.
	known := archive.CoverOf(h, names, archive.KindIndex, archive.KindPack, archive.KindGap, archive.KindExpired)
	for _, hole := range known.Holes(older) {
		problems = append(problems, errLostSegments.With("from", hole.From).With("to", hole.To))
	}
	isLost := func(p archive.Pack) bool {
		_, listed := l.Sizes[p.Name]
		return !listed && !expired.Explains(p)
	}
	// A master repeats a segment that has lost a pack while it still has the bytes.
	names = slices.DeleteFunc(names, func(n archive.Name) bool { return slices.ContainsFunc(l.Packs[n], isLost) })
	holes := archive.CoverOf(h, names, archive.KindIndex, archive.KindGap).Holes(older)
	for _, index := range archive.CoverOf(h, l.Names, archive.KindIndex) {
		for _, p := range l.Packs[index.Object] {
			if isLost(p) && slices.ContainsFunc(holes, index.Overlaps) {
				topics := strings.Join(slices.Sorted(maps.Keys(p.Topics)), ",")
				problems = append(problems, errLostPack.With("object", p.Name).With("topics", topics))
			}
		}
	}
	return problems
}

// lostBehindTails returns a problem for each range of the window that has left the disk, and that only tails have.
// A restore can use tails, but consumers cannot. No point is written before all earlier bytes are packed.
func (v *verifier) lostBehindTails(h epochs.History, expired archive.Expired) (problems []error) {
	names := slices.Concat(v.listing.Names, expired.Segments)
	points := v.listing.Points(h)
	if len(points) == 0 {
		return nil
	}
	removed := archive.Range{From: archive.End, To: points[0].From}
	for _, p := range points {
		removed.From = min(removed.From, p.From)
	}
	tails := archive.CoverOf(h, names, archive.KindTail)
	known := archive.CoverOf(h, names, archive.KindIndex, archive.KindGap, archive.KindExpired)
	for _, hole := range known.Holes(removed) {
		for _, r := range tails.Within(hole) {
			problems = append(problems, errLostSegments.With("from", r.From).With("to", r.To))
		}
	}
	return problems
}

// lostPoints returns a problem for each missing point that the next point names.
func (v *verifier) lostPoints(h epochs.History, expired archive.Expired) (problems []error) {
	points, exists := v.listing.Points(h), map[int64]bool{}
	began := archive.End // The window of a bucket that was emptied begins anew.
	for _, n := range v.listing.Names {
		if n.Kind == archive.KindPoint {
			exists[n.Time] = true
		}
		if n.Kind == archive.KindEpoch {
			began = min(began, n.Time)
		}
	}
	for _, n := range points {
		if previous := v.previous[n]; previous >= began && !exists[previous] && !expired.ExplainsPoint(previous) {
			problems = append(problems, errLostPoint.With("time", timeText(previous)))
		}
	}
	return problems
}

// lostParents returns a problem for each parent that the nodes would not find. An operator may delete a parent that
// is older than every retention, and the nodes then have nothing to give up.
func (v *verifier) lostParents(ctx context.Context, s Source, h epochs.History) (problems []error, _ error) {
	list, _, _ := parents.Read(ctx, v.archive) // The summary has the failure to read the list.
	v.elsewhere = nil
	for _, p := range list {
		exists, err := parents.Exists(ctx, s.open(p.Log))
		if err != nil {
			return nil, err
		} else if exists || isGivenUp(p) || time.Now().UnixMilli()-p.Time > v.longestRetention(ctx, h) {
			continue
		}
		switch exists, err := s.existsElsewhere(ctx, p); {
		case err != nil:
			problems = append(problems, parents.ErrFails.With("log", p.Log).With("url", p.URL).Wrap(err))
		case !exists:
			problems = append(problems, errLostParent.With("log", p.Log).With("url", p.URL))
		case !slices.Contains(v.elsewhere, p.URL):
			v.elsewhere = append(v.elsewhere, p.URL)
		}
	}
	return problems, nil
}

// isGivenUp reports whether an operator has given up the whole range of a parent.
func isGivenUp(p parents.Parent) bool {
	var gaps []archive.Name
	for _, r := range p.GivenUp {
		gaps = append(gaps, archive.PartsOf(p.History, archive.KindGap, r, 0)...)
	}
	_, lacks := archive.CoverOf(p.History, gaps, archive.KindGap).Lacks(p.Range)
	return !lacks
}

// existsElsewhere reports whether a parent is at its noted address, if that is another one than the source's.
func (s Source) existsElsewhere(ctx context.Context, p parents.Parent) (bool, error) {
	if p.URL == "" || p.URL == s.URL || s.OpenOther == nil {
		return false, nil
	}
	other, err := s.OpenOther(p.URL)
	if err != nil {
		return false, err
	}
	defer other.Close()
	return parents.Exists(ctx, remote.New(other, p.Log))
}

// longestRetention returns the longest retention in the newest point of a history. In doubt that is for ever.
func (v *verifier) longestRetention(ctx context.Context, h epochs.History) int64 {
	points := v.listing.Points(h)
	if len(points) == 0 {
		return archive.End
	}
	point, err := v.archive.ReadPoint(ctx, points[0])
	if err != nil || point.Notes.Keep == 0 { // Version 0.5.0 does not note the default.
		return archive.End
	}
	topics, err := object.ParseTopics(point.Tables[object.TopicsTable])
	if err != nil {
		return archive.End
	}
	longest := point.Notes.Keep
	for _, keep := range topics {
		longest = max(longest, keep.Milliseconds())
	}
	return longest
}
