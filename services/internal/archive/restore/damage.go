package restore

import (
	"context"
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// ErrLogDamaged is a record that was already damaged when a master uploaded it.
var ErrLogDamaged = errdefs.New(errdefs.DataLoss, "ARCHIVE_LOG_DAMAGED",
	"a record of the log was damaged when it was archived").
	WithRemedy("if a node still has a sound copy, run `tandemctl repair` for the master, which then mends the " +
		"archive; otherwise give the message up with --allow-damage")

// mend takes the damaged records of a chunk from other objects.
func (r *run) mend(ctx context.Context, c chunk, copies archive.Cover) chunk {
	if c.err == nil {
		c.damage, c.err = r.archive.Mend(ctx, object.Stretch{From: c.from, Data: c.data}, copies)
	}
	return c
}

// admitDamage fails if damage begins before the end of the restored log, unless the operator allows that.
func (r *run) admitDamage(damage []archive.Range, end int64) error {
	for _, d := range damage {
		if d.From >= end {
			break
		} else if !r.AllowDamage {
			return ErrLogDamaged.With("from", d.From).With("to", d.To)
		}
		r.damaged[d.From] = true
	}
	return nil
}

// damagedRecords returns a problem for each damaged range of a history that has no lasting sound copy. A tail makes up
// for no segment, as it will expire and no consumer reads it.
func (v *verifier) damagedRecords(h epochs.History) (problems []error) {
	all, noted := archive.CoverOf(h, v.listing.Names, archive.KindIndex, archive.KindTail), map[int64]bool{}
	for _, p := range all {
		for _, d := range v.damage[p.Object] {
			if !p.Overlaps(d) || noted[d.From] {
				continue
			}
			sound := slices.DeleteFunc(slices.Clone(all), func(other archive.Piece) bool {
				return !other.Overlaps(d) || slices.ContainsFunc(v.damage[other.Object], d.Overlaps) ||
					other.Object.Kind == archive.KindTail && p.Object.Kind == archive.KindIndex
			})
			if _, lacks := sound.Lacks(p.Intersect(d)); lacks {
				noted[d.From] = true
				problems = append(problems, ErrLogDamaged.With("from", d.From).With("to", d.To).With("object", p.Object))
			}
		}
	}
	return problems
}
