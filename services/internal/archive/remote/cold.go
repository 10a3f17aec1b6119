package remote

import (
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Unreadable reports whether the error of a read concerns only that object, which is damaged, missing or cold.
func Unreadable(err error) bool {
	return errors.Is(err, object.ErrDamaged) || errors.Is(err, bucket.ErrNoObject) || errors.Is(err, bucket.ErrCold)
}

// IsCold reports whether an object of the listing is unread because of its storage class.
func (l *Listing) IsCold(n archive.Name) bool { return errors.Is(l.Damaged[n], bucket.ErrCold) }

// TrustColdIndexes gives each cold index the listed packs of its upload, as an index is written after all of them.
// Otherwise its segment would count as lost. Their topics are not known, so they count as kept for ever.
func (l *Listing) TrustColdIndexes() {
	cold := map[archive.Name][]archive.Name{}
	for n := range l.Damaged {
		if n.Kind == archive.KindIndex && l.IsCold(n) {
			cold[n.Upload()] = append(cold[n.Upload()], n)
		}
	}
	for _, n := range l.Names {
		if n.Kind != archive.KindPack {
			continue
		}
		for _, index := range cold[n.Upload()] {
			pack := archive.Pack{Name: n, Newest: n.Time, Topics: map[string]int64{"": math.MaxInt64}}
			l.Packs[index] = append(l.Packs[index], pack)
		}
	}
}

// dropColdMarks takes the cold marks out of a node's listing if its history has a point. No mark names the only
// object with bytes beyond the first offset of a point, and a node decides only about those bytes.
// Without a point, it takes out the marks that are too old to permit a deletion.
func (l *Listing) dropColdMarks(h epochs.History) {
	hasPoint, now := len(l.Points(h)) > 0, time.Now().UnixMilli()
	l.Names = slices.DeleteFunc(l.Names, func(n archive.Name) bool {
		return n.Kind == archive.KindMark && l.IsCold(n) && (hasPoint || archive.IsSpent(n, now))
	})
}

// excuseColdEpochs forgets the errors of cold epoch objects whose master has written a copy that could be read.
func (l *Listing) excuseColdEpochs() {
	for read := range l.Histories {
		maps.DeleteFunc(l.Damaged, func(n archive.Name, _ error) bool {
			return n.Kind == archive.KindEpoch && n.Epoch == read.Epoch && l.IsCold(n)
		})
	}
}
