package remote

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// readers is how many objects a listing reads at a time.
const readers = 4

// Listing is a part of an archive. Its maps are not nil.
type Listing struct {
	archive.Contents
	// Sizes has the bytes of each listed object.
	Sizes map[archive.Name]int64
	// Damaged has the errors of the objects that are listed and could not be read, including the cold ones.
	Damaged map[archive.Name]error
}

// lister makes a listing. After an error it does nothing more.
type lister struct {
	Listing
	archive *Archive
	known   map[archive.Name][]archive.Pack
	err     error
}

func (a *Archive) lister() *lister {
	return &lister{archive: a, Listing: Listing{
		Contents: archive.Contents{
			Histories: map[archive.Name]epochs.History{},
			Packs:     map[archive.Name][]archive.Pack{},
			Marked:    map[archive.Name][]archive.Name{},
		},
		Sizes: map[archive.Name]int64{}, Damaged: map[archive.Name]error{},
	}}
}

func (l *lister) result() (Listing, error) {
	if l.err != nil {
		return Listing{}, l.err
	}
	return l.Listing, nil
}

// ForNode returns what a node needs for its uploads and removals. Only a master's listing has tails.
func (a *Archive) ForNode(ctx context.Context, log archive.Log, master bool) (Listing, error) {
	l := a.lister()
	if known := a.known.Load(); known != nil {
		l.known = *known
	}
	l.list(ctx, archive.End, Everything, archive.KindEpoch, archive.KindMark)
	if l.err == nil {
		l.err = a.List(ctx, archive.KindPoint, Everything, func(n archive.Name, size int64) bool {
			l.add(n, size)
			return n.To > log.Readable || !n.IsPointOf(log.History)
		})
	}
	floor := l.Floor(log)
	l.list(ctx, archive.End, floor, archive.KindGap, archive.KindIndex, archive.KindPack)
	known := maps.Clone(l.Packs)
	if l.err != nil { // The next listing goes on from here, or a bucket that fails now and then would let none end.
		maps.Copy(known, l.known)
	}
	a.known.Store(&known)
	l.TrustColdIndexes()
	l.dropColdMarks(log.History)
	if master {
		local := archive.Range{From: max(floor, log.First), To: archive.End}
		unpacked, _ := archive.CoverOf(log.History, l.Lasting(), archive.KindIndex).Lacks(local)
		l.list(ctx, archive.End, unpacked.From, archive.KindTail)
	}
	return l.result()
}

// ForExpiry returns what expiry needs, with the segments that end after ends.From and not after ends.To.
func (a *Archive) ForExpiry(ctx context.Context, ends archive.Range) (Listing, error) {
	l := a.lister()
	l.list(ctx, archive.End, Everything, archive.KindMark, archive.KindTail, archive.KindPoint, archive.KindGap)
	l.list(ctx, ends.To, ends.From, archive.KindPack, archive.KindIndex)
	l.list(ctx, archive.End, Everything, archive.KindPin, archive.KindExpired, archive.KindEpoch)
	return l.result()
}

// ForRestore returns what a restore needs. It reads the history of the epoch with an id, or of the newest ones for 0.
// Then it calls from with the points and the epochs, and lists the log after the offset that it returns.
func (a *Archive) ForRestore(ctx context.Context, epoch uint64, from func(archive.Contents) int64) (Listing, error) {
	l := a.lister()
	l.list(ctx, archive.End, Everything, archive.KindPoint, archive.KindEpoch)
	newest := l.Newest()
	l.read(ctx, slices.DeleteFunc(slices.Clone(l.Names), func(n archive.Name) bool {
		return n.Kind != archive.KindEpoch || n.Epoch.ID != epoch && !slices.Contains(newest, n.Epoch)
	}))
	if l.err == nil {
		l.list(ctx, archive.End, from(l.Contents), archive.KindGap, archive.KindIndex, archive.KindPack, archive.KindTail)
	}
	if now := l.Newest(); !slices.Equal(now, newest) { // A tail has shown that a dismissed master goes on.
		l.read(ctx, slices.DeleteFunc(slices.Clone(l.Names), func(n archive.Name) bool {
			return n.Kind != archive.KindEpoch || !slices.Contains(now, n.Epoch)
		}))
	}
	return l.result()
}

func (l *lister) add(n archive.Name, size int64) { l.Names, l.Sizes[n] = append(l.Names, n), size }

// list adds the objects of each kind that end beyond an offset and not beyond last. It reads marks and indexes.
func (l *lister) list(ctx context.Context, last, offset int64, kinds ...archive.Kind) {
	for _, kind := range kinds {
		if l.err != nil {
			return
		}
		had := len(l.Names)
		l.err = l.archive.List(ctx, kind, offset, func(n archive.Name, size int64) bool {
			if n.To <= last {
				l.add(n, size)
			}
			return n.To <= last
		})
		if kind == archive.KindMark || kind == archive.KindIndex {
			l.read(ctx, slices.Clone(l.Names[had:]))
		}
	}
}

// read adds the contents of objects. One that expiry has deleted meanwhile leaves the listing.
func (l *lister) read(ctx context.Context, names []archive.Name) {
	if l.err != nil {
		return
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(readers)
	var mu sync.Mutex
	for _, n := range names {
		g.Go(func() error {
			note, err := l.fetch(ctx, n)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil:
				note()
			case errors.Is(err, bucket.ErrNoObject) && n.Kind != archive.KindEpoch:
				delete(l.Sizes, n)
			case Unreadable(err):
				l.Damaged[n] = err
			default:
				return err
			}
			return nil
		})
	}
	l.err = g.Wait()
	l.excuseColdEpochs()
	l.Names = slices.DeleteFunc(l.Names, func(n archive.Name) bool { _, ok := l.Sizes[n]; return !ok })
}

// fetch reads an epoch object, a mark or an index, and returns the function that adds it to the listing.
func (l *lister) fetch(ctx context.Context, n archive.Name) (note func(), err error) {
	if packs, ok := l.known[n]; ok {
		return func() { l.Packs[n] = packs }, nil
	}
	switch n.Kind {
	case archive.KindEpoch:
		h, err := l.archive.ReadHistory(ctx, n)
		return func() { l.Histories[n] = h }, err
	case archive.KindMark:
		names, err := read(ctx, l.archive, n, object.ParseMark)
		return func() { l.Marked[n] = names }, err
	default:
		x, err := l.archive.ReadIndex(ctx, n)
		return func() { l.Packs[n] = x.Packs() }, err
	}
}
