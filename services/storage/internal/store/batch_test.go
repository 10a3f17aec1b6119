package store

import "context"

// PutBatch is BeginBatch and Finish.
func (s *Store) PutBatch(ctx context.Context, ms []Message, w Wait) ([]Result, error) {
	p, err := s.BeginBatch(ctx, ms, w)
	if err == nil {
		_, err = s.Finish(ctx, &p)
	}
	return p.Batch, err
}
