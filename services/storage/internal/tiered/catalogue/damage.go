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

// maxDamagedPacks bounds the damaged packs that are remembered. A waiting reader meets further damage again.
const maxDamagedPacks = 1024

// errGivenUp is a damaged block that an operator has given up. Readers skip it.
var errGivenUp = errors.New("the damaged block was given up")

// readBlock returns the bytes of a block, or errGivenUp.
func (c *Catalogue) readBlock(ctx context.Context, source SourceArchive, b blockRef) ([]byte, error) {
	data, err := retryIfDamaged(func() ([]byte, error) { return source.Archive.ReadPlace(ctx, b.pack, b.Place) })
	if errors.Is(err, object.ErrDamaged) {
		if isBlockGivenUp(ctx, source, b) {
			c.forgetDamage(b)
			return nil, errGivenUp
		}
		c.rememberDamage(b)
	}
	c.observeFetch(ctx, b.pack, err)
	return data, err
}

// isBlockGivenUp reports whether the archive records a gap for a block. An error gives false, so readers retry.
func isBlockGivenUp(ctx context.Context, source SourceArchive, b blockRef) bool {
	start := archive.BlockGap(b.Log.From)
	found := slices.Contains(source.UnrecordedGaps, start)
	if !found {
		_ = source.Archive.List(ctx, archive.KindGap, start.From, func(n archive.Name, _ int64) bool {
			found = n.Epoch == b.pack.Epoch && n.Range == start
			return !found && n.To <= start.To
		})
	}
	return found
}

func (c *Catalogue) rememberDamage(b blockRef) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.damagedPacks) < maxDamagedPacks {
		c.damagedPacks[b.pack] = b
	}
}

// forgetDamage also ends the failure in the status, once no damaged pack is left.
func (c *Catalogue) forgetDamage(b blockRef) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if met, known := c.damagedPacks[b.pack]; !known || met.At != b.At {
		return
	}
	if len(c.damagedPacks) == 1 {
		c.failures[taskDamage] = failure{}
	}
	delete(c.damagedPacks, b.pack)
}

// damagedBlocks returns all damaged blocks of the packs whose damage still stops a reader.
func (k *indexer) damagedBlocks(ctx context.Context) (found []object.Block, _ error) {
	k.mu.Lock()
	blocks := maps.Clone(k.damagedPacks)
	k.mu.Unlock()
	for _, b := range blocks {
		_, err := k.readBlock(ctx, k.currentView.sourceAt(b.pack.From), b)
		if err != nil && !errors.Is(err, errGivenUp) && !remote.Unreadable(err) {
			return nil, err
		}
		if !errors.Is(err, object.ErrDamaged) || b.Log.From >= k.currentView.indexedEnd() {
			k.forgetDamage(b)
			continue
		}
		others, err := k.otherDamagedBlocksInPack(ctx, b)
		if err != nil {
			return nil, err
		}
		found = append(append(found, b.Block), others...)
	}
	return found, nil
}

// otherDamagedBlocksInPack checks the rest of the pack, so that one `archive give-up` covers all its queues.
func (k *indexer) otherDamagedBlocksInPack(ctx context.Context, met blockRef) ([]object.Block, error) {
	segments, err := k.readSegments(k.currentView.pages[k.currentView.pageIndexAt(met.Log.From)])
	i := slices.IndexFunc(segments, func(s segment) bool { return segmentKeyOf(s.Object) == segmentKeyOf(met.pack) })
	if err != nil || i < 0 {
		return nil, err
	}
	s, objects := segments[i], k.currentView.sourceAt(met.pack.From).Archive
	index, err := objects.ReadIndex(ctx, s.Object)
	if err != nil && !remote.Unreadable(err) { // A lost index must not make `archive give-up` fail.
		return nil, err
	}
	for _, part := range index {
		for _, p := range part.Packs {
			if p.Name != met.pack {
				continue
			}
			blocks, err := p.Blocks()
			if err != nil {
				return nil, err
			}
			return objects.DamagedBlocks(ctx, p.Name, slices.DeleteFunc(blocks, func(b object.Block) bool {
				return b.At == met.At || b.Topic == "" || !s.Overlaps(archive.BlockGap(b.Log.From))
			}))
		}
	}
	return nil, nil
}
