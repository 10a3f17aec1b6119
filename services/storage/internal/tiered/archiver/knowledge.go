package archiver

import (
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// listingLife is how long a listing counts. The rules allow six hours.
const listingLife = 5 * time.Hour

// knowledge is a node's last listing, and its confirmed writes. It has the epochs, the gaps, the newest point, and
// what covers the local log.
type knowledge struct {
	archive.Contents
	// listed is when the listing began, and zero if another one is needed.
	listed time.Time
	// life is how long the listing counts.
	life time.Duration
	// announced is the history of the newest epoch object that is not beyond the node's own history.
	announced epochs.History
	// meanwhile has the writes that a listing under way may miss, and is nil without one.
	meanwhile []confirmation
}

// confirmation is a written object, with its packs if it is an index.
type confirmation struct {
	name  archive.Name
	packs []archive.Pack
}

func (k *knowledge) fresh() bool { return time.Since(k.listed) < k.life }

// add also forgets what the object replaces, so memory follows the local log and not the archive.
func (k *knowledge) add(c confirmation) {
	if k.meanwhile != nil {
		k.meanwhile = append(k.meanwhile, c)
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
		if packs[i].Topics != nil { // An earlier listing shares the others.
			packs[i].Topics = nil
		}
	}
	return packs
}

// marksOf returns the marks with only the names that pass a test. Each keeps its first name, as a mark without any
// would count as unread.
func marksOf(all map[archive.Name][]archive.Name, test func(archive.Name) bool) map[archive.Name][]archive.Name {
	marks := map[archive.Name][]archive.Name{}
	for mark, names := range all {
		for i, n := range names {
			if i == 0 || test(n) {
				marks[mark] = append(marks[mark], n)
			}
		}
	}
	return marks
}

// names lists all objects of a kind.
func (s *session) names(ctx context.Context, kind archive.Kind) (names []archive.Name, err error) {
	err = s.objects.List(ctx, kind, remote.Everything, func(n archive.Name, _ int64) bool {
		names = append(names, n)
		return true
	})
	return names, err
}

// list replaces what is known. A damaged mark does not fail it, as a master must still write its epoch.
func (s *session) list(ctx context.Context) (damagedMark, err error) {
	began := time.Now()
	var log archive.Log
	if err := s.look(func(k *knowledge, l archive.Log) { log, k.meanwhile = l, []confirmation{} }); err != nil {
		return nil, err
	}
	announced, cold, err := s.readAnnounced(ctx, log.History.Last().Key())
	if err != nil {
		return nil, err
	}
	log.History = withEmptyEpochs(log.History, announced)
	listing, err := s.objects.ForNode(ctx, log, s.master())
	if err != nil {
		return nil, err
	}
	if s.master() { // The status also shows the gaps below the floor.
		gaps, err := s.names(ctx, archive.KindGap)
		if err != nil {
			return nil, err
		}
		gaps = slices.DeleteFunc(gaps, func(n archive.Name) bool { _, has := listing.Sizes[n]; return has })
		listing.Names = append(listing.Names, gaps...)
	}
	listing.Marked = marksOf(listing.Marked, func(n archive.Name) bool { _, has := listing.Sizes[n]; return has })
	for _, packs := range listing.Packs {
		withoutTopics(packs)
	}
	for n, err := range listing.Damaged {
		switch {
		case n.Kind != archive.KindMark:
		case !listing.IsCold(n):
			damagedMark = errDamagedMark.With("key", s.objects.Key(n))
		case slices.Contains(listing.Names, n):
			damagedMark = err
		}
	}
	cold.addCold(listing)
	s.note(coldInListing, cold)
	return damagedMark, s.look(func(k *knowledge, _ archive.Log) {
		missed := k.meanwhile
		*k = knowledge{Contents: listing.Contents, listed: began, life: s.o.scaled(listingLife), announced: announced}
		for _, c := range missed {
			k.add(c)
		}
	})
}

// readAnnounced returns the history of an epoch, or else of the highest one before it. It is nil if there is none
// that can be read, and the tally then has the cold objects.
func (s *session) readAnnounced(ctx context.Context, own epochs.Key) (epochs.History, tally, error) {
	epochs, err := s.names(ctx, archive.KindEpoch)
	if err != nil || len(epochs) == 0 {
		return nil, tally{}, err
	}
	s.o.Found()
	var best archive.Name
	for _, n := range epochs {
		if n.Epoch == own || n.Epoch.Number < own.Number && n.Epoch.Number >= best.Epoch.Number {
			best = n
		}
	}
	return s.readEpoch(ctx, epochs, best.Epoch)
}

// withEmptyEpochs returns a node's history with the epochs of an earlier history that have no bytes in it. A storage
// drops such an epoch when the next one begins, but its points have the changes of the tables and the floor.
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
