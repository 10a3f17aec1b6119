package archiver

import (
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// listingMaxAge is how long a listing of the bucket is valid. Package archive allows six hours.
const listingMaxAge = 5 * time.Hour

// bucketInventory is a node's last listing of the bucket, and its uploads since. It has the epochs, the gaps, the
// newest restore point, and the objects that cover the local log.
type bucketInventory struct {
	archive.Contents
	// listedAt is when the listing began, and zero if another one is needed.
	listedAt time.Time
	// maxAge is how long the listing is valid.
	maxAge time.Duration
	// archivedEpochs is the history of the newest epoch object that is not beyond the node's own history.
	archivedEpochs epochs.History
	// uploadedDuringListing has the uploads that a running listing may miss. It is nil while no listing runs.
	uploadedDuringListing []uploadedObject
}

// uploadedObject is a written object, with its packs if it is an index.
type uploadedObject struct {
	name  archive.Name
	packs []archive.Pack
}

func (k *bucketInventory) isFresh() bool { return time.Since(k.listedAt) < k.maxAge }

// add enters an object and forgets those that it replaces, so memory grows with the local log and not with the archive.
func (k *bucketInventory) add(c uploadedObject) {
	if k.uploadedDuringListing != nil {
		k.uploadedDuringListing = append(k.uploadedDuringListing, c)
	}
	added := c.name
	k.Names = slices.DeleteFunc(k.Names, func(n archive.Name) bool {
		var replaced bool
		switch n.Kind {
		case archive.KindPoint:
			replaced = added.Kind == archive.KindPoint
		case archive.KindTail, archive.KindPack, archive.KindIndex:
			replaced = added.Kind == archive.KindPoint && n.To <= added.From ||
				added.Kind == archive.KindIndex && n.Kind == archive.KindTail && n.Epoch == added.Epoch &&
					n.From >= added.From && n.To <= added.To
		default:
		}
		if replaced {
			delete(k.Packs, n)
		}
		return replaced
	})
	k.Names = append(k.Names, added)
	if added.Kind == archive.KindIndex {
		k.Packs[added] = withoutTopics(c.packs)
		for _, p := range c.packs {
			k.Names = append(k.Names, p.Name)
		}
	}
}

// withoutTopics drops what only expiry needs, and what takes most of the memory.
func withoutTopics(packs []archive.Pack) []archive.Pack {
	for i := range packs {
		if packs[i].Topics != nil { // The packs without topics may be shared with an earlier listing.
			packs[i].Topics = nil
		}
	}
	return packs
}

// keepMarkedNamesIf returns the deletion markers with only the names that pass a test. Each marker keeps its first
// name, as an empty marker would count as unread.
func keepMarkedNamesIf(
	all map[archive.Name][]archive.Name, test func(archive.Name) bool,
) map[archive.Name][]archive.Name {
	kept := map[archive.Name][]archive.Name{}
	for mark, names := range all {
		for i, n := range names {
			if i == 0 || test(n) {
				kept[mark] = append(kept[mark], n)
			}
		}
	}
	return kept
}

// listObjects lists all objects of a kind.
func (s *session) listObjects(ctx context.Context, kind archive.Kind) (names []archive.Name, err error) {
	err = s.archive.List(ctx, kind, remote.Everything, func(n archive.Name, _ int64) bool {
		names = append(names, n)
		return true
	})
	return names, err
}

// refreshInventory lists the bucket. A damaged deletion marker is no error, as a master must still write its epoch.
func (s *session) refreshInventory(ctx context.Context) (damagedMarker, err error) {
	began := time.Now()
	var log archive.Log
	err = s.withInventory(func(k *bucketInventory, l archive.Log) {
		log, k.uploadedDuringListing = l, []uploadedObject{}
	})
	if err != nil {
		return nil, err
	}
	announced, cold, err := s.readArchivedHistory(ctx, log.History.Last().Key())
	if err != nil {
		return nil, err
	}
	log.History = withEmptyEpochs(log.History, announced)
	listing, err := s.archive.ForNode(ctx, log, s.isMaster())
	if err != nil {
		return nil, err
	}
	if s.isMaster() { // The status also shows the gaps before the listed range.
		gaps, err := s.listObjects(ctx, archive.KindGap)
		if err != nil {
			return nil, err
		}
		gaps = slices.DeleteFunc(gaps, func(n archive.Name) bool { _, has := listing.Sizes[n]; return has })
		listing.Names = append(listing.Names, gaps...)
	}
	listing.Marked = keepMarkedNamesIf(listing.Marked,
		func(n archive.Name) bool { _, has := listing.Sizes[n]; return has })
	for _, packs := range listing.Packs {
		withoutTopics(packs)
	}
	for n, err := range listing.Damaged {
		switch {
		case n.Kind != archive.KindMark:
		case !listing.IsCold(n):
			damagedMarker = errDamagedMarker.With("key", s.archive.Key(n))
		case slices.Contains(listing.Names, n):
			damagedMarker = err
		}
	}
	cold.addColdObjects(listing)
	s.setWarning(coldInListing, cold)
	return damagedMarker, s.withInventory(func(k *bucketInventory, _ archive.Log) {
		missed := k.uploadedDuringListing
		*k = bucketInventory{
			Contents: listing.Contents, listedAt: began, maxAge: s.opts.toRealTime(listingMaxAge),
			archivedEpochs: announced,
		}
		for _, c := range missed {
			k.add(c)
		}
	})
}

// readArchivedHistory returns the history of an epoch, or else of the highest one before it. It is nil if there is none
// that can be read, and the count then has the cold objects.
func (s *session) readArchivedHistory(ctx context.Context, own epochs.Key) (epochs.History, errorCount, error) {
	epochs, err := s.listObjects(ctx, archive.KindEpoch)
	if err != nil || len(epochs) == 0 {
		return nil, errorCount{}, err
	}
	s.opts.OnArchiveFound()
	var best archive.Name
	for _, n := range epochs {
		if n.Epoch == own || n.Epoch.Number < own.Number && n.Epoch.Number >= best.Epoch.Number {
			best = n
		}
	}
	return s.readEpochHistory(ctx, epochs, best.Epoch)
}

// withEmptyEpochs returns a node's history with the epochs of an earlier history that have no bytes in it. A storage
// drops such an epoch when the next one begins, but the epoch's restore points are still needed.
func withEmptyEpochs(local, earlier epochs.History) epochs.History {
	var all epochs.History
	for i, e := range local {
		for len(earlier) > 0 && earlier[0].Epoch < e.Epoch && earlier[0].Start == e.Start {
			all, earlier = append(all, earlier[0]), earlier[1:]
		}
		if len(earlier) == 0 || earlier[0] != e {
			return append(all, local[i:]...)
		}
		all, earlier = append(all, e), earlier[1:]
	}
	return all
}
