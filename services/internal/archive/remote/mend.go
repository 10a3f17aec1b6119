package remote

import (
	"context"
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
)

// ReadPiece calls use with the bytes that a piece of a tail or a segment has in a range, one part at a time.
func (a *Archive) ReadPiece(ctx context.Context, p archive.Piece, r archive.Range, use func(object.Stretch)) error {
	if !p.Overlaps(r) {
		return nil
	}
	r = p.Intersect(r)
	if p.Object.Kind == archive.KindTail {
		data, err := a.Read(ctx, p.Object)
		if err == nil {
			use(object.Stretch{From: p.Object.From, Data: data}.Within(r))
		}
		return err
	}
	index, err := a.ReadIndex(ctx, p.Object)
	for _, part := range index {
		if !part.Overlaps(r) {
			continue
		}
		data, err := a.ReadPart(ctx, part)
		if err != nil {
			return err
		}
		use(object.Stretch{From: part.From, Data: data}.Within(r))
	}
	return err
}

// Mend replaces the damage in a stretch by the sound records that tails and segments have there, and returns the damage
// that is left. It passes over an object that cannot be read, unless the bucket is only unavailable.
func (a *Archive) Mend(ctx context.Context, s object.Stretch, copies archive.Cover) ([]archive.Range, error) {
	damage := s.Damage()
	for i := 0; i < len(copies) && len(damage) > 0; i++ {
		if !slices.ContainsFunc(damage, copies[i].Overlaps) {
			continue
		}
		err := a.ReadPiece(ctx, copies[i], s.Range(), func(other object.Stretch) {
			if s.Take(other, damage...) {
				damage = s.Damage()
			}
		})
		if err != nil && (ctx.Err() != nil || errdefs.ClassOf(err) == errdefs.Unavailable) {
			return nil, err
		}
	}
	return damage, nil
}
