package catalogue

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
)

const (
	sweepEvery = time.Hour
	// A deletion marker permits deletions from its second day on, and stays for a day after the last one. These two times
	// leave six hours for late calls and for clocks that differ.
	markerDueAfter, markerOutlasts = 18 * time.Hour, 12 * time.Hour
)

// toRealTime converts a duration of expiry to real time; see Options.ExpiryHourLength.
func (o *Options) toRealTime(d time.Duration) time.Duration {
	return d / (time.Hour / cmp.Or(o.ExpiryHourLength, time.Hour))
}

// markedObject is a pack or an index that a deletion marker names.
type markedObject struct {
	archive.Range
	id uint64
}

// readMarkers lists the deletion markers, and reads the new ones. An unreadable marker explains no missing object.
func (k *indexer) readMarkers(ctx context.Context) error {
	markers := map[archive.Name][]markedObject{}
	for _, source := range k.currentView.sources {
		var listed []archive.Name
		err := source.Archive.List(ctx, archive.KindMark, remote.Everything, func(n archive.Name, _ int64) bool {
			listed = append(listed, n)
			return true
		})
		if err != nil {
			return err
		}
		for _, marker := range listed {
			var known bool
			if markers[marker], known = k.deletionMarkers[marker]; known {
				continue
			}
			body, err := retryIfDamaged(func() ([]byte, error) { return source.Archive.Read(ctx, marker) })
			if err != nil && !remote.Unreadable(err) {
				return err
			}
			names, _ := object.ParseMark(body)
			for _, n := range names {
				if n.Kind == archive.KindPack || n.Kind == archive.KindIndex {
					markers[marker] = append(markers[marker], markedObject{n.Range, objectID(n)})
				}
			}
		}
	}
	k.deletionMarkers = markers
	return nil
}

func (k *indexer) idsMarkedForDeletion(ctx context.Context) (map[uint64]bool, error) {
	ids, err := map[uint64]bool{}, k.readMarkers(ctx)
	for _, all := range k.deletionMarkers {
		for _, m := range all {
			ids[m.id] = true
		}
	}
	return ids, err
}

// sweepForMissingObjects checks the segments in which a read has missed an object. If it is due, it also checks those
// with a fault or a due deletion marker, or all of them if markers may have come and gone since the last time.
func (k *indexer) sweepForMissingObjects(ctx context.Context, due bool) (err error) {
	began := time.Now()
	k.mu.Lock()
	missed := maps.Clone(k.segmentsMissingObjects)
	clear(k.segmentsMissingObjects)
	k.mu.Unlock()
	defer func() {
		if err != nil { // Otherwise the next step would succeed, and the failure would never be shown.
			k.mu.Lock()
			defer k.mu.Unlock()
			maps.Copy(k.segmentsMissingObjects, missed)
		}
	}()
	suspects := map[int][]markedObject{} // by the position of their page
	suspect := func(m markedObject) {
		for i := k.currentView.pageIndexAt(m.From); i < len(k.currentView.pages) &&
			k.currentView.pages[i].From < m.To; i++ {
			suspects[i] = append(suspects[i], m)
		}
	}
	for r := range missed {
		suspect(markedObject{Range: r})
	}
	if due {
		if err := k.readMarkers(ctx); err != nil {
			return err
		}
		if k.unsweptFromOffset == archive.End && time.Since(k.sweptAt).Abs() > k.opts.toRealTime(markerOutlasts) {
			k.unsweptFromOffset = 0
		}
		for marker, all := range k.deletionMarkers {
			for i := 0; i < len(all) && time.Since(time.UnixMilli(marker.Time)) >= k.opts.toRealTime(markerDueAfter); i++ {
				suspect(all[i])
			}
		}
	}
	serial := k.lastPageSerial
	for i, p := range k.currentView.pages {
		all := due && p.To > k.unsweptFromOffset
		if err == nil && (all && p.hasUnexpired || due && p.faulty || len(suspects[i]) > 0) {
			err = k.sweepPage(ctx, p, missed, func(s *segment) bool {
				return all || s.faultyObject.Kind != "" || slices.ContainsFunc(suspects[i], func(m markedObject) bool {
					return m.Range == s.Object.Range && !slices.Contains(s.expiredPackIDs, m.id)
				})
			})
		}
		if err == nil && all {
			k.unsweptFromOffset = p.To
		}
	}
	if k.lastPageSerial != serial {
		err = errors.Join(err, k.reloadAndDropExpiredPages(ctx))
	}
	if due && err == nil {
		k.recordSweepTime(began)
	}
	return err
}

// sweepPage lists the packs of the suspect segments, and writes the page anew if one of them has changed.
func (k *indexer) sweepPage(
	ctx context.Context, p page, missed map[archive.Range]bool, suspect func(*segment) bool,
) error {
	segments, err := k.readSegments(p)
	if err != nil {
		return err
	}
	before := p.encode(segments)
	for _, source := range k.currentView.sources {
		some := slices.DeleteFunc(slices.Clone(segments), func(s segment) bool {
			return !s.Overlaps(source.Range) || !suspect(&s) || !s.hasUnexpired() && !missed[s.Object.Range]
		})
		c, err := k.newChecker(ctx, source, some)
		if err != nil {
			return err
		}
		some = slices.DeleteFunc(some, func(s segment) bool {
			return s.faultyObject.Kind == "" && !missed[s.Object.Range] && s.packCount == int64(len(c.listedPackIDs[segmentKeyOf(s.Object)]))
		})
		if err := c.buildAllBlockRuns(ctx, some); err != nil {
			return err
		}
		for _, s := range some {
			segments[slices.IndexFunc(segments, func(old segment) bool { return old.From == s.From })] = s
		}
	}
	if bytes.Equal(before, p.encode(segments)) {
		return nil
	}
	return k.writePage(&p, segments)
}

// reloadAndDropExpiredPages makes the view from the changed pages, and then drops the expired ones at its start.
func (k *indexer) reloadAndDropExpiredPages(ctx context.Context) error {
	if err := k.loadView(ctx, archive.End); err != nil {
		k.needsReload.Store(true)
		return err
	}
	last := len(k.currentView.pages) - 1
	first := slices.IndexFunc(k.currentView.pages,
		func(p page) bool { return p.hasUnexpired || p.To == k.currentView.pages[last].To })
	if first <= 0 {
		return nil
	}
	v := k.currentView.clone()
	v.pages = v.pages[first:]
	segments, err := k.readSegments(v.pages[0])
	if v.pages[0].From = 0; err == nil {
		err = k.writePage(&v.pages[0], segments)
	}
	if err == nil {
		k.commitView(v)
	}
	return err
}
