package restore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
)

// parentsOf returns the parents of a group that is restored from a point.
func (r *run) parentsOf(ctx context.Context, point archive.Name) ([]parents.Parent, error) {
	if r.SkipOlder {
		return nil, nil
	}
	earlier, _, err := parents.Read(ctx, r.archive)
	if errors.Is(err, parents.ErrDamaged) {
		return nil, errdefs.As(err).WithRemedy("%s; --skip-older gives up all older messages, and changes no object",
			parents.ErrDamaged.Remedy)
	} else if err != nil {
		return nil, err
	}
	if len(earlier) == 0 {
		if has, err := r.hasPastBefore(ctx, point.From); err != nil || !has {
			return nil, err
		}
	}
	for i, p := range earlier {
		if here, err := parents.Exists(ctx, r.open(p.Log)); err != nil {
			return nil, err
		} else if here {
			earlier[i].URL = r.URL
		}
	}
	return parents.Extend(earlier, parents.Parent{
		URL: r.URL, Log: r.log, History: r.history, Range: archive.Range{To: point.From}, Time: point.Time,
	}), nil
}

// hasPastBefore reports whether the archive has messages before an offset, or lacks them without an explanation.
func (r *run) hasPastBefore(ctx context.Context, offset int64) (bool, error) {
	if has, err := r.hasSegmentBefore(ctx, offset); err != nil || has || offset == 0 {
		return has, err
	}
	expired, err := r.archive.Expired(ctx, r.history)
	if err != nil {
		return false, err
	}
	absent := expired.Segments
	err = r.archive.List(ctx, archive.KindGap, remote.Everything, func(n archive.Name, _ int64) bool {
		absent = append(absent, n)
		return true
	})
	_, lacks := archive.CoverOf(r.history, absent, archive.KindGap, archive.KindExpired).Lacks(archive.Range{To: offset})
	return lacks, err
}

// hasSegmentBefore reports whether an index or a pack begins before an offset at which a file begins.
func (r *run) hasSegmentBefore(ctx context.Context, offset int64) (has bool, err error) {
	for _, kind := range []archive.Kind{archive.KindIndex, archive.KindPack} {
		if err == nil && !has {
			err = r.archive.List(ctx, kind, remote.Everything, func(n archive.Name, _ int64) bool {
				has = n.From < offset
				return false
			})
		}
	}
	return has, err
}

// Pin keeps the objects of a log for a group that was restored from it.
type Pin struct {
	// Log is the id of the restored group's log, and To the offset below which it keeps the objects.
	Log string `json:"log"`
	To  int64  `json:"to"`
	// Until is when the pin lapses unless it is renewed.
	Until time.Time `json:"until"`
}

// relatives adds the pins that have not lapsed, and the parents.
func (s *Summary) relatives(ctx context.Context, a *remote.Archive) error {
	pins, err := parents.Pins(ctx, a)
	if err != nil {
		return err
	}
	s.Pins, s.Parents = []Pin{}, []string{}
	for _, n := range pins {
		if archive.Holds(n, time.Now().UnixMilli()) {
			s.Pins = append(s.Pins, Pin{fmt.Sprintf("%016x", n.Epoch.ID), n.To, timeOf(n.Time + archive.PinLife)})
		}
	}
	list, _, err := parents.Read(ctx, a)
	for _, p := range list {
		s.Parents = append(s.Parents, p.Log.String())
	}
	if errors.Is(err, parents.ErrDamaged) || lost(err) {
		s.Problems, err = append(s.Problems, err), nil
	}
	return err
}
