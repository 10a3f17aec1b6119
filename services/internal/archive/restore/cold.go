package restore

import (
	"slices"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// coldEpoch returns the cold object of the epoch with an id, or of the only newest epoch for 0.
func coldEpoch(l remote.Listing, id uint64) (archive.Name, bool) {
	if newest := l.Newest(); id == 0 && len(newest) == 1 {
		id = newest[0].ID
	}
	i := slices.IndexFunc(l.Names, func(n archive.Name) bool {
		return n.Kind == archive.KindEpoch && n.Epoch.ID == id && l.IsCold(n)
	})
	if i < 0 {
		return archive.Name{}, false
	}
	return l.Names[i], true
}

// bypassColdEpoch supplies the history of a cold epoch object if the restore needs no other epoch. The object is as
// old as its master's start, so it turns cold long before the latest messages do.
func (r *run) bypassColdEpoch() {
	n, cold := coldEpoch(r.listing, r.Epoch)
	if isFirst := n.Epoch.ID == r.log.ID; !cold || !isFirst && !r.SkipOlder {
		return
	}
	alone := epochs.History{n.Epoch.EntryAt(0)}
	if _, err := r.listing.Restore(alone, r.time); err == nil {
		r.listing.Histories[n] = alone
	}
}
