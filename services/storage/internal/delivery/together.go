package delivery

import (
	"context"

	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// fullWrite is the size of the messages from which no further ending joins a write, bytes.
const fullWrite = 256 << 10

// endInOneWrite carries out the first endings with one write, as far as they are ordinary, and returns their number. It
// leaves all other cases, and all errors, to end.
func (s *Service) endInOneWrite(ctx context.Context, c *confirmation, endings []Ending) (written int) {
	if len(endings) == 1 {
		return 0
	}
	t, err := s.currentTerm(ctx)
	if err != nil {
		return 0
	}
	var records []*closingRecord
	for i, bytes := 0, 0; i < len(endings) && bytes < fullWrite; i++ {
		r := s.ordinaryEnding(ctx, t, endings[i])
		if r == nil {
			break
		}
		records, bytes = append(records, r), bytes+int(r.closes.Entry.Size)
	}
	if len(records) == 0 || s.closeAll(ctx, t, records...) != nil {
		return 0
	}
	for ; written < len(records) && records[written].Err == nil; written++ {
		c.add(t.writer, records[written].End)
	}
	return written
}

// ordinaryEnding returns the record with which a sender ends its open transaction in a topic without deduplication. For
// any other ending it returns nil.
func (s *Service) ordinaryEnding(ctx context.Context, t *term, e Ending) *closingRecord {
	h, err := s.transactionOf(ctx, e)
	if err != nil || e.Checked || h.Answer {
		return nil
	}
	entry, state, err := s.find(ctx, t, h.Entry)
	if err != nil || state != waiting.Open {
		return nil
	}
	half, err := s.read(entry)
	if err != nil || s.o.Window(half.Topic()).Length > 0 {
		return nil
	}
	d, err := s.endingRecord(ctx, t, half, e)
	if err != nil {
		return nil
	}
	return &closingRecord{store.OwnRecord{Draft: d}, half, e.outcome()}
}
