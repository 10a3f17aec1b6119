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
	// A mark permits deletions from its second day on, and stays for a day after the last one. These two times leave
	// six hours for late calls and for clocks that differ.
	markRipe, markOutlasts = 18 * time.Hour, 12 * time.Hour
)

// scaled returns how long a period of expiry lasts.
func (o *Options) scaled(d time.Duration) time.Duration {
	return d / (time.Hour / cmp.Or(o.Hour, time.Hour))
}

// marked is a pack or an index that a mark names.
type marked struct {
	archive.Range
	id uint64
}

// readMarks lists the marks, and reads the new ones. One that cannot be read explains nothing.
func (k *keeper) readMarks(ctx context.Context) error {
	marks := map[archive.Name][]marked{}
	for _, source := range k.v.sources {
		var listed []archive.Name
		err := source.Archive.List(ctx, archive.KindMark, remote.Everything, func(n archive.Name, _ int64) bool {
			listed = append(listed, n)
			return true
		})
		if err != nil {
			return err
		}
		for _, mark := range listed {
			var known bool
			if marks[mark], known = k.marks[mark]; known {
				continue
			}
			body, err := twice(func() ([]byte, error) { return source.Archive.Read(ctx, mark) })
			if err != nil && !remote.Unreadable(err) {
				return err
			}
			names, _ := object.ParseMark(body)
			for _, n := range names {
				if n.Kind == archive.KindPack || n.Kind == archive.KindIndex {
					marks[mark] = append(marks[mark], marked{n.Range, idOf(n)})
				}
			}
		}
	}
	k.marks = marks
	return nil
}

func (k *keeper) markedIDs(ctx context.Context) (map[uint64]bool, error) {
	ids, err := map[uint64]bool{}, k.readMarks(ctx)
	for _, all := range k.marks {
		for _, m := range all {
			ids[m.id] = true
		}
	}
	return ids, err
}

// sweep checks the segments in which a read has missed an object. If it is due, it also checks those that have a fault
// or a ripe mark, or all of them if marks may have come and gone since the last time.
func (k *keeper) sweep(ctx context.Context, due bool) (err error) {
	began := time.Now()
	k.mu.Lock()
	missed := maps.Clone(k.missed)
	clear(k.missed)
	k.mu.Unlock()
	defer func() {
		if err != nil { // Otherwise the next step would succeed, and the failure would never be shown.
			k.mu.Lock()
			defer k.mu.Unlock()
			maps.Copy(k.missed, missed)
		}
	}()
	suspects := map[int][]marked{} // by the position of their page
	suspect := func(m marked) {
		for i := k.v.pageAt(m.From); i < len(k.v.pages) && k.v.pages[i].From < m.To; i++ {
			suspects[i] = append(suspects[i], m)
		}
	}
	for r := range missed {
		suspect(marked{Range: r})
	}
	if due {
		if err := k.readMarks(ctx); err != nil {
			return err
		}
		if k.unchecked == archive.End && time.Since(k.swept).Abs() > k.o.scaled(markOutlasts) {
			k.unchecked = 0
		}
		for mark, all := range k.marks {
			for i := 0; i < len(all) && time.Since(time.UnixMilli(mark.Time)) >= k.o.scaled(markRipe); i++ {
				suspect(all[i])
			}
		}
	}
	serial := k.serial
	for i, p := range k.v.pages {
		all := due && p.To > k.unchecked
		if err == nil && (all && p.live || due && p.faulty || len(suspects[i]) > 0) {
			err = k.sweepPage(ctx, p, missed, func(s *segment) bool {
				return all || s.fault.Kind != "" || slices.ContainsFunc(suspects[i], func(m marked) bool {
					return m.Range == s.Object.Range && !slices.Contains(s.gone, m.id)
				})
			})
		}
		if err == nil && all {
			k.unchecked = p.To
		}
	}
	if k.serial != serial {
		err = errors.Join(err, k.loadSwept(ctx))
	}
	if due && err == nil {
		k.setSwept(began)
	}
	return err
}

// sweepPage lists the packs of the suspect segments, and writes the page anew if one of them has changed.
func (k *keeper) sweepPage(
	ctx context.Context, p page, missed map[archive.Range]bool, suspect func(*segment) bool,
) error {
	segments, err := k.segments(p)
	if err != nil {
		return err
	}
	before := p.encode(segments)
	for _, source := range k.v.sources {
		some := slices.DeleteFunc(slices.Clone(segments), func(s segment) bool {
			return !s.Overlaps(source.Range) || !suspect(&s) || !s.live() && !missed[s.Object.Range]
		})
		c, err := k.newCheck(ctx, source, some)
		if err != nil {
			return err
		}
		some = slices.DeleteFunc(some, func(s segment) bool {
			return s.fault.Kind == "" && !missed[s.Object.Range] && s.packs == int64(len(c.listed[family(s.Object)]))
		})
		if err := c.all(ctx, some); err != nil {
			return err
		}
		for _, s := range some {
			segments[slices.IndexFunc(segments, func(old segment) bool { return old.From == s.From })] = s
		}
	}
	if bytes.Equal(before, p.encode(segments)) {
		return nil
	}
	return k.write(&p, segments)
}

// loadSwept makes the view from the changed pages, and then drops those at the beginning that have expired.
func (k *keeper) loadSwept(ctx context.Context) error {
	if err := k.load(ctx, archive.End); err != nil {
		k.reload.Store(true)
		return err
	}
	last := len(k.v.pages) - 1
	first := slices.IndexFunc(k.v.pages, func(p page) bool { return p.live || p.To == k.v.pages[last].To })
	if first <= 0 {
		return nil
	}
	v := k.v.clone()
	v.pages = v.pages[first:]
	segments, err := k.segments(v.pages[0])
	if v.pages[0].From = 0; err == nil {
		err = k.write(&v.pages[0], segments)
	}
	if err == nil {
		k.commit(v)
	}
	return err
}
