package restore

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Summary says what can be restored of a history.
type Summary struct {
	Identity
	// Oldest and Newest are the times of the first and the last point that can be restored. Every time between them
	// can, unless there is a gap or a problem. They are zero if there is no such point.
	Oldest time.Time `json:"oldest,omitzero"`
	Newest time.Time `json:"newest,omitzero"`
	// End is the offset at which the archive ends, and EndTime is when it was last written.
	End     int64     `json:"end"`
	EndTime time.Time `json:"endTime,omitzero"`
	// Size is the bytes of the log's objects.
	Size int64 `json:"size"`
	// Gaps are the ranges in the restore window that were never archived.
	Gaps []Gap `json:"gaps"`
	// Pins belong to the groups that were restored from this log. Parents are the logs from which it was restored.
	Pins    []Pin    `json:"pins"`
	Parents []string `json:"parents"`
	// OtherArchives are the addresses at which [Verify] has found the parents that this archive lacks.
	OtherArchives []string `json:"otherArchives,omitempty"`
	// NeedsEpoch says that the log has several histories, so that a restore needs [Source.Epoch].
	NeedsEpoch bool `json:"needsEpoch,omitempty"`
	// AbandonedEpochs have messages that this history lacks, because a standby was promoted without them.
	AbandonedEpochs []string `json:"abandonedEpochs,omitempty"`
	// Problems are the missing and damaged objects, and why the end cannot be restored.
	Problems []error `json:"-"`
}

// Gap is a range of the log that was removed before it was archived.
type Gap struct {
	From int64     `json:"from"`
	To   int64     `json:"to"`
	Time time.Time `json:"time"`
}

// List returns a summary for each chosen log, and several where masters have written their own histories. It reads no
// messages, so it finds the missing objects that a restore needs, but not all that are damaged.
func List(ctx context.Context, s Source) ([]Summary, error) {
	return s.eachLog(ctx, func(log remote.Log) ([]Summary, error) {
		l, err := s.open(log).ForRestore(ctx, s.Epoch, oldestFirst)
		if err != nil {
			return nil, err
		}
		return s.summarize(ctx, log, l, nil)
	})
}

// Verify is [List] after it has read and checked every object. It also finds damaged records, and each missing object
// that has not expired. It calls progress with the bytes of the current log.
func Verify(ctx context.Context, s Source, progress func(done, total int64)) ([]Summary, error) {
	return s.eachLog(ctx, func(log remote.Log) ([]Summary, error) {
		a := s.open(log)
		l, err := a.ForRestore(ctx, s.Epoch, func(archive.Contents) int64 { return remote.Everything })
		for _, kind := range []archive.Kind{archive.KindMark, archive.KindPin, archive.KindExpired} {
			if err == nil {
				err = a.List(ctx, kind, remote.Everything, func(n archive.Name, size int64) bool {
					l.Names, l.Sizes[n] = append(l.Names, n), size
					return true
				})
			}
		}
		if err != nil {
			return nil, err
		}
		v := &verifier{
			archive: a, listing: l, progress: progress,
			damage: map[archive.Name][]archive.Range{}, previous: map[archive.Name]int64{},
		}
		if err := v.run(ctx); err != nil {
			return nil, err
		}
		return s.summarize(ctx, log, l, v)
	})
}

func (s Source) eachLog(ctx context.Context, summarize func(remote.Log) ([]Summary, error)) (all []Summary, _ error) {
	logs, err := s.logs(ctx)
	for _, log := range logs {
		some, err := summarize(log)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, err
}

// summarize returns a summary for each history of a log. The verifier is nil unless it has read the objects.
func (s Source) summarize(ctx context.Context, log remote.Log, l remote.Listing, v *verifier) (all []Summary, _ error) {
	a, candidates := s.open(log), choices(l)
	if s.Epoch != 0 || len(candidates) == 0 {
		candidates = []epochs.Key{{ID: s.Epoch}}
	}
	size, err := a.Size(ctx)
	if err == nil {
		err = readHistories(ctx, a, l, candidates)
	}
	if err != nil {
		return nil, err
	}
	for _, e := range candidates {
		summary := Summary{Identity: identityOf(log, e.ID), Size: size, Gaps: []Gap{}, NeedsEpoch: len(candidates) > 1}
		summary.describe(l, e.ID)
		if err := summary.relatives(ctx, a); err != nil {
			return nil, err
		}
		h, _ := l.History(e.ID)
		for _, b := range l.Abandoned(h) {
			if !slices.Contains(candidates, b.Epoch) {
				summary.AbandonedEpochs = append(summary.AbandonedEpochs, fmt.Sprintf("%016x", b.Epoch.ID))
			}
		}
		if v != nil && h != nil {
			problems, err := v.problems(ctx, s, h)
			if err != nil {
				return nil, err
			}
			summary.Problems, summary.OtherArchives = append(summary.Problems, problems...), v.elsewhere
		}
		all = append(all, summary)
	}
	return all, nil
}

func (s *Summary) describe(l remote.Listing, epoch uint64) {
	h, err := historyOf(l, epoch)
	for _, n := range l.Names {
		if err := l.Damaged[n]; err != nil && !hasGivenUpPacks(l, h, n) {
			s.Problems = append(s.Problems, err)
		}
	}
	c := l.Contents
	c.Names = slices.Clone(c.Names)
	for n := range l.Damaged {
		distrust(&c, n)
	}
	if err != nil {
		s.Problems = append(s.Problems, err)
		return
	}
	// Marks are not read, and must not make everything seem to vanish.
	c.Names = slices.DeleteFunc(c.Names, func(n archive.Name) bool { return n.Kind == archive.KindMark })
	points, cover := c.Points(h), archive.CoverOf(h, c.Lasting(), archive.KindIndex, archive.KindTail)
	if len(points) == 0 {
		s.Problems = append(s.Problems, errNoPointYet)
		return
	}
	window, written := archive.Range{From: archive.End}, points[0].Time
	for _, p := range points {
		window = archive.Range{From: min(window.From, p.From), To: max(window.To, p.To)}
	}
	for _, p := range archive.CoverOf(h, c.Names, archive.KindIndex, archive.KindTail, archive.KindGap) {
		if p.To > window.To {
			window.To, written = p.To, max(written, p.Object.Time)
		}
		if p.Object.Kind == archive.KindGap && p.To > window.From {
			s.Gaps = append(s.Gaps, Gap{p.From, p.To, timeOf(p.Object.Time)})
		}
	}
	s.End, s.EndTime = window.To, timeOf(written)
	if newest, ok := lastGood(c, h, archive.End, l.Damaged); ok {
		s.Newest = timeOf(newest)
	}
	for _, p := range slices.Backward(points) {
		if _, lacks := cover.Lacks(p.Range); !lacks && l.Damaged[p] == nil {
			s.Oldest = timeOf(p.Time)
			break
		}
	}
	s.findHoles(l, h, window)
	s.findLostIndexes(l, h, window.From)
	if _, err := c.Restore(h, archive.End); errors.Is(err, archive.ErrGap) {
		gap := archive.ErrGap.With("offset", errdefs.As(err).Meta["offset"])
		s.Problems = append(s.Problems, withLastGood(gap, c, h, archive.End, l.Damaged))
	}
}

// hasGivenUpPacks reports whether an object is a readable index whose missing packs an operator has given up, or
// some of whose damaged blocks. The summary shows the gaps instead.
func hasGivenUpPacks(l remote.Listing, h epochs.History, n archive.Name) bool {
	r, inHistory := n.Clip(h)
	if !inHistory || len(l.Packs[n]) == 0 || l.IsCold(n) {
		return false
	}
	gaps := archive.CoverOf(h, l.Names, archive.KindGap)
	if errors.Is(l.Damaged[n], object.ErrDamaged) {
		return slices.ContainsFunc(gaps, func(gap archive.Piece) bool { return gap.IsBlockGap() && gap.Overlaps(r) })
	}
	_, lacks := gaps.Lacks(r)
	return !lacks
}

// findHoles notes the ranges of the window for which no object is listed, not even a damaged one.
func (s *Summary) findHoles(l remote.Listing, h epochs.History, window archive.Range) {
	c := l.Contents
	c.Names = slices.DeleteFunc(slices.Clone(c.Names), func(n archive.Name) bool { return n.Kind == archive.KindMark })
	names := c.Lasting()
	names = slices.AppendSeq(names, maps.Keys(l.Damaged))
	cover := archive.CoverOf(h, names, archive.KindIndex, archive.KindTail, archive.KindGap)
	for _, hole := range cover.Holes(window) {
		s.Problems = append(s.Problems, archive.ErrMissing.With("from", hole.From).With("to", hole.To))
	}
}

var errLostIndex = archive.ErrMissing.
	WithMsg("an index is missing, so the messages in its packs cannot be read, and never expire").
	WithRemedy("put the index back, or give its messages up with `tandemctl archive give-up`")

// findLostIndexes notes the packs before the window that have no index.
func (s *Summary) findLostIndexes(l remote.Listing, h epochs.History, window int64) {
	noted := map[archive.Name]bool{}
	for _, n := range l.Lost(h) {
		if r, _ := n.Clip(h); r.To <= window && !noted[n.Upload()] {
			noted[n.Upload()] = true
			packs := strings.TrimSuffix(n.String(), hex.EncodeToString(n.Sum[:])) + "*"
			s.Problems = append(s.Problems, errLostIndex.With("from", r.From).With("to", r.To).With("packs", packs))
		}
	}
}

// verifier reads the objects of a listing, and notes in it those that are damaged.
type verifier struct {
	archive  *remote.Archive
	listing  remote.Listing
	progress func(done, total int64)
	// elsewhere has the other addresses that have parents of the log.
	elsewhere []string

	mu          sync.Mutex
	done, total int64
	// damage has the damaged records of tails and segments, and previous the time of the point before each point.
	damage   map[archive.Name][]archive.Range
	previous map[archive.Name]int64
}

func (v *verifier) run(ctx context.Context) error {
	indexed := map[archive.Name]bool{}
	for _, packs := range v.listing.Packs {
		for _, p := range packs {
			indexed[p.Name] = true
		}
	}
	for _, size := range v.listing.Sizes {
		v.total += size
	}
	needed := oldestFirst(v.listing.Contents)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(readers)
	for _, n := range v.listing.Names {
		if indexed[n] {
			continue
		}
		g.Go(func() error {
			err := v.check(ctx, n, needed)
			v.count(n)
			// Expiry may delete an object meanwhile, but no segment that a point needs.
			if errors.Is(err, bucket.ErrNoObject) && (n.Kind != archive.KindIndex || n.To <= needed) {
				return nil
			} else if !lost(err) {
				return err
			}
			v.mu.Lock()
			defer v.mu.Unlock()
			v.listing.Damaged[n] = err
			return nil
		})
	}
	return g.Wait()
}

func (v *verifier) count(n archive.Name) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.done += v.listing.Sizes[n]
	v.progress(min(v.done, v.total), v.total)
}

func (v *verifier) noteDamage(n archive.Name, damage []archive.Range) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(damage) > 0 {
		v.damage[n] = append(v.damage[n], damage...)
	}
}

// check reads an object, and with an index also its packs.
func (v *verifier) check(ctx context.Context, n archive.Name, needed int64) error {
	switch n.Kind {
	case archive.KindEpoch:
		_, err := v.archive.ReadHistory(ctx, n)
		return err
	case archive.KindPoint:
		p, err := v.archive.ReadPoint(ctx, n)
		if err == nil {
			_, err = filesOf(n, p, "")
		}
		v.mu.Lock()
		defer v.mu.Unlock()
		v.previous[n] = p.Notes.Previous
		return err
	case archive.KindTail:
		data, err := v.archive.Read(ctx, n)
		v.noteDamage(n, object.Stretch{From: n.From, Data: data}.Damage())
		return err
	case archive.KindIndex:
		index, err := v.archive.ReadIndex(ctx, n)
		for _, part := range index {
			if failed := v.checkPart(ctx, n, part, n.To > needed); failed != nil && !lost(failed) {
				return failed
			} else if err == nil {
				err = failed
			}
		}
		return err
	default:
		_, err := v.archive.Read(ctx, n)
		return err
	}
}

// checkPart unpacks a part. Of one that no restore needs, some packs may have expired; the others are read alone.
func (v *verifier) checkPart(ctx context.Context, index archive.Name, part object.Part, needed bool) error {
	listed := slices.DeleteFunc(slices.Clone(part.Packs), func(p object.Pack) bool {
		_, ok := v.listing.Sizes[p.Name]
		return !ok
	})
	defer func() {
		for _, p := range listed {
			v.count(p.Name)
		}
	}()
	if needed || len(listed) == len(part.Packs) {
		data, err := v.archive.ReadPart(ctx, part)
		v.noteDamage(index, object.Stretch{From: part.From, Data: data}.Damage())
		return err
	}
	for _, p := range (object.Index{part}).Packs() { // Without the bytes, only the place tells damage from a filler.
		v.noteDamage(index, slices.DeleteFunc(p.NoRecords, func(r archive.Range) bool { return r.To == index.To }))
	}
	for _, p := range listed {
		if _, err := v.archive.Read(ctx, p.Name); err != nil {
			return err
		}
	}
	return nil
}
