package catalogue

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
)

// This file deals with damaged blocks. No listing shows them, so the catalogue remembers where reads have met them.

// maxDamagedPacks bounds that memory. A reader that waits at a further pack meets its damage again.
const maxDamagedPacks = 1024

// errGivenUp is a damaged block in a range that an operator has given up. Readers skip it.
var errGivenUp = errors.New("the damaged block was given up")

// readBlock returns the bytes of a block, or errGivenUp.
func (c *Catalogue) readBlock(ctx context.Context, source Source, b block) ([]byte, error) {
	data, err := twice(func() ([]byte, error) { return source.Archive.ReadPlace(ctx, b.pack, b.Place) })
	if errors.Is(err, object.ErrDamaged) {
		if isGivenUp(ctx, source, b) {
			c.forgetDamage(b)
			return nil, errGivenUp
		}
		c.rememberDamage(b)
	}
	c.noteFetch(ctx, b.pack, err)
	return data, err
}

// isGivenUp reports whether a block begins in a gap. In doubt it does not, so its readers try again.
func isGivenUp(ctx context.Context, source Source, b block) bool {
	start := archive.Range{From: b.Log.From, To: b.Log.From + 1}
	found := slices.ContainsFunc(source.GivenUp, start.Overlaps)
	if !found {
		_ = source.Archive.List(ctx, archive.KindGap, start.From, func(n archive.Name, _ int64) bool {
			found = n.Epoch == b.pack.Epoch && n.Overlaps(start)
			return !found
		})
	}
	return found
}

func (c *Catalogue) rememberDamage(b block) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.damaged) < maxDamagedPacks {
		c.damaged[b.pack] = b
	}
}

// forgetDamage also ends the failure in the status, once no damaged pack is left.
func (c *Catalogue) forgetDamage(b block) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.damaged[b.pack]; known && len(c.damaged) == 1 {
		c.failures[taskDamage] = failure{}
	}
	delete(c.damaged, b.pack)
}

// damagedSegments returns the segments in which a read has met a block that is still damaged and not given up.
func (k *keeper) damagedSegments(ctx context.Context) (found []segment, _ error) {
	k.mu.Lock()
	blocks := maps.Clone(k.damaged)
	k.mu.Unlock()
	for _, b := range blocks {
		_, err := k.readBlock(ctx, k.v.sourceAt(b.pack.From), b)
		if err != nil && !errors.Is(err, errGivenUp) && !remote.Unreadable(err) {
			return nil, err
		}
		if !errors.Is(err, object.ErrDamaged) || b.Log.From >= k.v.reach() {
			k.forgetDamage(b)
			continue
		}
		segments, err := k.segments(k.v.pages[k.v.pageAt(b.Log.From)])
		if err != nil {
			return nil, err
		}
		isOther := func(s segment) bool { return family(s.Object) != family(b.pack) }
		found = append(found, slices.DeleteFunc(segments, isOther)...)
	}
	return found, nil
}
