package delivery

import (
	"context"
	"errors"

	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// fullWrite is the size of the messages from which no further ending joins a write, bytes.
const fullWrite = 256 << 10

// endInOneWrite carries out the first endings with one write, as far as they are ordinary, and returns their number. It
// leaves all other cases to end, and all errors but those after a wait, which end would only repeat.
func (s *Service) endInOneWrite(ctx context.Context, c *confirmation, endings []Ending) (written int, _ error) {
	if len(endings) == 1 {
		return 0, nil
	}
	t, err := s.currentTerm(ctx)
	if err != nil {
		return 0, err
	}
	var records []*closingRecord
	for i, bytes := 0, 0; i < len(endings) && bytes < fullWrite && err == nil; i++ {
		var r *closingRecord
		if r, err = s.ordinaryEnding(ctx, t, endings[i]); r == nil {
			break
		}
		records, bytes = append(records, r), bytes+int(r.closes.Entry.Size)
	}
	if len(records) > 0 && !errors.Is(err, store.ErrNotConfirmed) {
		err = s.closeAll(ctx, t, records...)
	}
	if errors.Is(err, store.ErrNotConfirmed) || len(records) == 0 && errors.Is(err, derived.ErrIndexBehind) {
		return 0, err
	}
	for ; err == nil && written < len(records) && records[written].Err == nil; written++ {
		c.add(t.writer, records[written].End)
	}
	return written, nil
}

// ordinaryEnding returns the record with which a sender ends its open transaction in a topic without deduplication. For
// any other ending it returns nil.
func (s *Service) ordinaryEnding(ctx context.Context, t *term, e Ending) (*closingRecord, error) {
	h, err := s.transactionOf(ctx, e)
	if err != nil || e.Checked || h.Answer {
		return nil, err
	}
	entry, state, err := s.find(ctx, t, h.Entry)
	if err != nil || state != waiting.Open {
		return nil, err
	}
	half, err := s.read(entry)
	if err != nil || s.o.Window(half.Topic()).Length > 0 {
		return nil, err
	}
	d, err := s.endingRecord(ctx, t, half, e)
	if err != nil {
		return nil, err
	}
	return &closingRecord{store.OwnRecord{Draft: d}, half, e.outcome()}, nil
}
