package archive

import (
	"maps"
	"slices"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Branch is what a site had archived beyond the copy of a standby that was then promoted by force.
type Branch struct {
	// Epoch is the last epoch that has messages in the branch, or a later one whose master has uploaded them.
	Epoch epochs.Key
	// After is the time of the last point that both sites share, and Before dates the standby's first point. Between
	// them, the log may have had messages that only the branch has.
	After, Before int64
	// Dismissed says that an operator has decided against the branch.
	Dismissed bool
}

// Abandoned returns the branches with messages that a history has left behind, at most one for each generation. It
// leaves out the generations whose points have all expired, and what a failover within one site has truncated.
func (c Contents) Abandoned(h epochs.History) (branches []Branch) {
	last, hasPoint := map[int64]epochs.Key{}, map[int64]bool{}
	for _, n := range c.Names {
		if g := n.Epoch.Generation(); n.Kind == KindPoint {
			hasPoint[g] = true
		} else if n.isOfLog() && n.Epoch.Compare(last[g]) > 0 && abandons(h, n) {
			last[g] = n.Epoch
		}
	}
	for _, e := range slices.SortedFunc(maps.Values(last), epochs.Key.Compare) {
		if !hasPoint[e.Generation()] {
			continue
		}
		b := Branch{Epoch: c.restorableAs(e), Before: End, Dismissed: c.dismissed()[e] > 0}
		for _, p := range c.Points(h) {
			if p.Epoch.Number <= e.Number {
				b.After = max(b.After, p.Time)
			} else {
				b.Before = min(b.Before, p.Time)
			}
		}
		branches = append(branches, b)
	}
	return branches
}

// restorableAs returns the epoch that a restore must name to get the messages of e. An epoch that ended before its
// master wrote to the archive has no history there, and a later master of its site has uploaded its messages.
func (c Contents) restorableAs(e epochs.Key) epochs.Key {
	newest := e
	for _, n := range c.all(KindEpoch) {
		switch {
		case n.IsDismissal():
		case n.Epoch == e:
			return e
		case n.Epoch.Generation() == e.Generation() && n.Epoch.Compare(newest) > 0:
			newest = n.Epoch
		}
	}
	return newest
}

// abandons reports whether the history has gone on in a higher generation without some bytes of a tail or an index.
func abandons(h epochs.History, n Name) bool {
	next := slices.IndexFunc(h, func(e epochs.Entry) bool { return e.Epoch > n.Epoch.Number })
	span, _ := spanOf(h, n.Epoch)
	return next >= 0 && h[next].Key().Generation() > n.Epoch.Generation() && n.To > span.To
}
