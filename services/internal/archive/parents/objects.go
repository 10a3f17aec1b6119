package parents

import (
	"context"
	"errors"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
)

func all(ctx context.Context, a *remote.Archive, kind archive.Kind) (found []archive.Name, err error) {
	err = a.List(ctx, kind, remote.Everything, func(n archive.Name, _ int64) bool {
		found = append(found, n)
		return true
	})
	return found, err
}

// Exists reports whether a master has announced itself in an archive.
func Exists(ctx context.Context, a *remote.Archive) (exists bool, err error) {
	err = a.List(ctx, archive.KindEpoch, remote.Everything, func(archive.Name, int64) bool {
		exists = true
		return false
	})
	return exists, err
}

// newest returns the name of the list that counts in an archive, or the zero value.
func newest(ctx context.Context, a *remote.Archive) (archive.Name, error) {
	lists, err := all(ctx, a, archive.KindParents)
	if err != nil || len(lists) == 0 {
		return archive.Name{}, err
	}
	return lists[len(lists)-1], nil // They have no range, so they are sorted by time.
}

// Read returns the list in an archive, and whether there is one.
func Read(ctx context.Context, a *remote.Archive) (list []Parent, found bool, err error) {
	n, err := newest(ctx, a)
	if err != nil || n.Kind == "" {
		return nil, false, err
	}
	body, err := a.Read(ctx, n)
	if err == nil {
		list, err = Parse(body)
	}
	if errors.Is(err, object.ErrDamaged) || errors.Is(err, bucket.ErrNoObject) || errors.Is(err, ErrDamaged) {
		err = ErrDamaged.With("key", a.Key(n))
	}
	return list, true, err
}

// Pins returns the pins in an archive, also those that have lapsed.
func Pins(ctx context.Context, a *remote.Archive) ([]archive.Name, error) {
	return all(ctx, a, archive.KindPin)
}

// Unpinned is what [Unpin] has done.
type Unpinned struct {
	// From has the logs in which the restored group had a pin.
	From []remote.Log
	// Detached says that its own archive is in this bucket, and now has no parents. Otherwise it pins again if it runs.
	Detached bool
}

// Unpin makes the restored group with a log id give up its parents, as far as the archives are in a bucket.
func Unpin(ctx context.Context, b bucket.Bucket, logID uint64, now int64) (u Unpinned, err error) {
	logs, err := remote.Logs(ctx, b, "", "")
	if err != nil {
		return u, err
	}
	for _, l := range logs { // The list goes first, or the group's master could renew a pin.
		if l.ID == logID {
			if u.Detached, err = replace(ctx, remote.New(b, l), nil, now); err != nil {
				return u, err
			}
		}
	}
	for _, l := range logs {
		a := remote.New(b, l)
		pins, err := pinsOf(ctx, a, logID)
		if err == nil {
			err = remove(ctx, a, pins)
		}
		if err != nil {
			return u, err
		} else if len(pins) > 0 {
			u.From = append(u.From, l)
		}
	}
	return u, nil
}

// replace writes a list that counts from now on. It reports false for an archive that has had none.
func replace(ctx context.Context, a *remote.Archive, list []Parent, now int64) (bool, error) {
	n, err := newest(ctx, a)
	if err != nil || n.Kind == "" {
		return false, err
	}
	n.Time = max(now, n.Time+1)
	_, _, err = a.Write(ctx, n, Encode(list))
	return err == nil, err
}

// pinsOf returns the pins of a restored group.
func pinsOf(ctx context.Context, a *remote.Archive, logID uint64) (own []archive.Name, err error) {
	pins, err := Pins(ctx, a)
	for _, n := range pins {
		if n.Epoch.ID == logID {
			own = append(own, n)
		}
	}
	return own, err
}

func remove(ctx context.Context, a *remote.Archive, objects []archive.Name) error {
	for _, n := range objects {
		if err := a.Delete(ctx, n); err != nil {
			return err
		}
	}
	return nil
}
