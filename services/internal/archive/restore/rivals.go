package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// choices returns the last epoch of each history among which an operator has to choose. Usually there is only one.
func choices(l remote.Listing) []epochs.Key {
	epochs := l.Newest()
	if len(epochs) == 0 {
		return nil
	}
	h, _ := l.History(epochs[0].ID) // The caller reports a history that cannot be read.
	return append(epochs, l.Rivals(h)...)
}

// checkOneHistory returns [archive.ErrAmbiguous] with a description of each history, if there are several.
func checkOneHistory(l remote.Listing) error {
	epochs := choices(l)
	if len(epochs) < 2 {
		return nil
	}
	var ids, texts []string
	for _, e := range epochs {
		var end, written int64
		for _, n := range l.Names {
			if n.Epoch == e && !n.IsDismissal() {
				end, written = max(end, n.To), max(written, n.Time)
			}
		}
		ids = append(ids, fmt.Sprintf("%016x", e.ID))
		texts = append(texts, fmt.Sprintf("epoch %016x (number %d) was last written at %s, up to offset %d",
			e.ID, e.Number, timeText(written), end))
	}
	return archive.ErrAmbiguous.With("epochs", ids).
		WithMsg("several masters have written their own histories to the archive: %s", strings.Join(texts, "; ")).
		WithRemedy("choose one with --epoch; `tandemctl archive list` shows the times that each can restore")
}

// checkNotAbandoned returns [archive.ErrAmbiguous] for a time at which the log may have had messages that h lacks.
func checkNotAbandoned(l remote.Listing, h epochs.History, time int64) error {
	for _, b := range l.Abandoned(h) {
		if !b.Dismissed && b.After < time && time < b.Before {
			old, present := fmt.Sprintf("%016x", b.Epoch.ID), fmt.Sprintf("%016x", h.Last().ID)
			return archive.ErrAmbiguous.With("epochs", []string{present, old}).
				WithMsg("a standby was promoted after this time, and it lacked messages that the old site had archived").
				WithRemedy("add --epoch %s for what the old site had, or --epoch %s for what the standby had", old, present)
		}
	}
	return nil
}

// continuations returns the ids of the last epochs of the histories that have gone on from an epoch, including the
// dismissed ones. It returns none if a history ends with that epoch.
func continuations(ctx context.Context, a *remote.Archive, l remote.Listing, e epochs.Key) (ids []string, _ error) {
	l.Names = slices.DeleteFunc(slices.Clone(l.Names), archive.Name.IsDismissal)
	if err := readHistories(ctx, a, l, l.Newest()); err != nil {
		return nil, err
	}
	ends := choices(l)
	if slices.Contains(ends, e) {
		return nil, nil
	}
	if err := readHistories(ctx, a, l, ends); err != nil {
		return nil, err
	}
	for _, end := range ends {
		if h, _ := l.History(end.ID); h.Has(e) {
			ids = append(ids, fmt.Sprintf("%016x", end.ID))
		}
	}
	return ids, nil
}

// readHistories adds the histories of epochs to a listing.
func readHistories(ctx context.Context, a *remote.Archive, l remote.Listing, epochs []epochs.Key) error {
	for _, n := range l.Names {
		isRead := l.Histories[n] != nil || l.Damaged[n] != nil
		if n.Kind != archive.KindEpoch || isRead || !slices.Contains(epochs, n.Epoch) {
			continue
		}
		switch h, err := a.ReadHistory(ctx, n); {
		case lost(err):
			l.Damaged[n] = err
		case err != nil:
			return err
		default:
			l.Histories[n] = h
		}
	}
	return nil
}

// Choose makes the history of [Source.Epoch] the one that counts, for restores and for expiry. It returns the ids of
// the epochs that it has dismissed. Their objects stay until they expire, and another choice undoes this one.
// It refuses an earlier epoch of a history, as that would dismiss the rest of the same history.
func Choose(ctx context.Context, s Source) (dismissed []string, _ error) {
	a, l, chosen, err := s.findEpoch(ctx)
	if err != nil {
		return nil, err
	}
	later, err := continuations(ctx, a, l, chosen)
	if err != nil {
		return nil, err
	}
	if len(later) > 0 {
		return nil, archive.ErrAmbiguous.With("epochs", later).
			WithMsg("later epochs have continued this epoch, and restores would lack their messages; nothing has changed").
			WithRemedy("choose the last epoch of the history: %s. If the master of epoch %016x still serves, stop the "+
				"other master, send a message, and repeat the command when it is archived",
				strings.Join(later, " or "), chosen.ID)
	}
	isUndone := func(n archive.Name) bool { return n.IsDismissal() && n.Epoch == chosen }
	for _, n := range l.Names {
		if isUndone(n) {
			if err := a.Delete(ctx, n); err != nil {
				return nil, err
			}
		}
	}
	l.Names = slices.DeleteFunc(l.Names, isUndone)
	for dismissed = []string{}; ; { // Each dismissal may uncover an earlier epoch of the other history.
		others := slices.DeleteFunc(choices(l), func(e epochs.Key) bool { return e == chosen })
		if len(others) == 0 {
			return dismissed, nil
		}
		n, err := dismiss(ctx, a, l, others[0])
		if err != nil {
			return nil, err
		}
		l.Names, dismissed = append(l.Names, n), append(dismissed, fmt.Sprintf("%016x", n.Epoch.ID))
	}
}

// findEpoch lists the log that has the chosen epoch.
func (s Source) findEpoch(ctx context.Context) (a *remote.Archive, l remote.Listing, e epochs.Key, _ error) {
	logs, err := s.logs(ctx)
	if err != nil {
		return nil, l, e, err
	}
	for _, log := range logs {
		a = s.open(log)
		if l, err = a.ForRestore(ctx, s.Epoch, oldestFirst); err != nil {
			return nil, l, e, err
		}
		if h, _ := l.History(s.Epoch); len(l.Points(h)) > 0 {
			return a, l, h.Last().Key(), nil
		}
	}
	return nil, l, e, archive.ErrNoEpoch.WithMsg("the archive has no such epoch with a point that can be restored").
		With("id", fmt.Sprintf("%016x", s.Epoch))
}

// dismiss writes the dismissal of an epoch. It has an empty history if the epoch's own object cannot be read.
func dismiss(ctx context.Context, a *remote.Archive, l remote.Listing, e epochs.Key) (archive.Name, error) {
	n := archive.Name{Kind: archive.KindEpoch, Epoch: e}
	for _, other := range l.Names {
		if other.Kind == archive.KindEpoch && other.Epoch == e {
			n.Time = max(n.Time, other.Time)
		}
	}
	if err := readHistories(ctx, a, l, []epochs.Key{e}); err != nil {
		return n, err
	}
	h, _ := l.History(e.ID)
	n, _, err := a.Write(ctx, l.Dismissal(n), object.EncodeHistory(h))
	return n, err
}
