package remote

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Expired returns what expiry has given up. It explains each deletion before the call, so a caller lists its objects
// first. The result includes what masters of version 0.5.0 may have deleted of the history.
func (a *Archive) Expired(ctx context.Context, h epochs.History) (e archive.Expired, err error) {
	// The points go first, because a master deletes the points of version 0.5.0 only after it has written a record.
	points, err := a.newestFirst(ctx, archive.KindPoint)
	if err != nil {
		return e, err
	}
	records, err := a.newestFirst(ctx, archive.KindExpired)
	if err != nil {
		return e, err
	}
	cold, err := readOnePerEpoch(ctx, a, records, object.ParseExpired, func(_ archive.Name, record archive.Expired) bool {
		e.Join(record)
		return true
	})
	e.Partial = cold
	if err == nil {
		err = a.addUnrecorded(ctx, &e, h, points)
	}
	return e, err
}

// newestFirst lists the objects of a kind, and sorts them by epoch and then by time.
func (a *Archive) newestFirst(ctx context.Context, kind archive.Kind) (names []archive.Name, err error) {
	err = a.List(ctx, kind, Everything, func(n archive.Name, _ int64) bool {
		names = append(names, n)
		return true
	})
	slices.SortStableFunc(names, func(a, b archive.Name) int {
		return cmp.Or(cmp.Compare(b.Epoch.Number, a.Epoch.Number), cmp.Compare(b.Time, a.Time))
	})
	return names, err
}

// readOnePerEpoch calls use with the first sound object of each epoch, until it returns false. It reports whether a
// cold object comes before all sound ones.
func readOnePerEpoch[T any](
	ctx context.Context, a *Archive, names []archive.Name, parse func([]byte) (T, error), use func(archive.Name, T) bool,
) (cold bool, _ error) {
	done := map[epochs.Key]bool{}
	for _, n := range names {
		if done[n.Epoch] {
			continue
		}
		content, err := read(ctx, a, n, parse)
		if Unreadable(err) {
			cold = cold || errors.Is(err, bucket.ErrCold) && len(done) == 0
			continue
		} else if err != nil || !use(n, content) {
			return cold, err
		}
		done[n.Epoch] = true
	}
	return cold, nil
}

// addUnrecorded allows for the last master of version 0.5.0, unless the record already does. Its points have no notes.
func (a *Archive) addUnrecorded(
	ctx context.Context, e *archive.Expired, h epochs.History, points []archive.Name,
) error {
	u := archive.Unrecorded{Time: time.Now().UnixMilli(), Below: archive.End, Topics: map[string]int64{}}
	for _, n := range points {
		u.Below = min(u.Below, n.From)
	}
	points = slices.DeleteFunc(points, func(n archive.Name) bool { return n.Epoch.Number <= e.Unrecorded.Epoch })
	_, err := readOnePerEpoch(ctx, a, points, object.ParsePoint, func(n archive.Name, p object.Point) bool {
		if p.Notes != (object.Notes{}) {
			u.Keep = p.Notes.Keep
			return true
		}
		u.Epoch = n.Epoch.Number
		topics, _ := object.ParseTopics(p.Tables[object.TopicsTable]) // A master deletes nothing by such a table.
		for topic, keep := range topics {
			if keep != 0 {
				u.Topics[topic] = keep.Milliseconds()
			}
		}
		return false
	})
	if err != nil || u.Epoch == 0 {
		return err
	}
	indexes, err := a.newestFirst(ctx, archive.KindIndex)
	if err == nil && u.Keep == 0 {
		u.Keep, err = a.notedDefault(ctx, indexes, u.Topics)
	}
	if err == nil {
		e.AddUnrecorded(u, h, indexes)
	}
	return err
}

// notedDefault returns the retention that the newest index notes for the topics without their own. Version 0.5.0 writes
// the default nowhere else. The result is [archive.End] if the index has no such topic.
func (a *Archive) notedDefault(ctx context.Context, indexes []archive.Name, own map[string]int64) (int64, error) {
	keep := archive.End
	if len(indexes) == 0 {
		return keep, nil
	}
	index, err := a.ReadIndex(ctx, indexes[0])
	if Unreadable(err) {
		return keep, nil
	}
	for _, p := range index.Packs() {
		for topic, noted := range p.Topics {
			if own[topic] == 0 {
				keep = min(keep, noted)
			}
		}
	}
	return keep, err
}
