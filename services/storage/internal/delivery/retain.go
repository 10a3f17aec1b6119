package delivery

import (
	"cmp"
	"context"
	"errors"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

// Move writes the records that wait before a log offset again at the log's end. It does nothing while all waiting
// records take more than most bytes: they would only push each other out. What it cannot move stays where it is.
func (s *Service) Move(ctx context.Context, before, most int64) error {
	if floor, err := s.index.Table().FirstWaitingOffset(0); err != nil || floor >= before {
		return err
	}
	t, err := s.currentTerm(ctx)
	if err != nil {
		return err
	}
	if err := s.catchUp(ctx, t); err != nil || t.table.Bytes() > most {
		return err
	}
	records, size := 0, 0
	for _, last := range t.table.Summary().Last {
		readErr := t.table.Each(last.Queue, func(e waiting.Entry) bool {
			if e.Offset >= before {
				return false
			}
			err = s.move(ctx, t, e)
			if records, size = records+1, size+int(e.Size); err == nil && (records > roundRecords || size > roundBytes) {
				records, size, err = 0, 0, s.catchUp(ctx, t)
			}
			return err == nil
		})
		if err = cmp.Or(err, readErr); err != nil {
			return err
		}
	}
	return s.catchUp(ctx, t)
}

func (s *Service) move(ctx context.Context, t *term, e waiting.Entry) error {
	r, err := s.read(e)
	if err == nil {
		if _, err = s.close(ctx, t, r, moved, r.Rewritten()); errors.Is(err, errClosed) {
			return nil
		} else if errdefs.ClassOf(err) != errdefs.InvalidArgument {
			return err
		}
	}
	s.report(ctx, "a waiting message cannot be copied and keeps its file; scrub and repair this node", e, err)
	return nil
}

// Floor returns the first log offset, from the offset from on, at which a record waits or may wait. The records that
// have closed those before it are durable.
func (s *Service) Floor(ctx context.Context, from int64) (int64, error) {
	// An index that stays behind, as on a full disk, knows of the oldest files all the same.
	_ = s.feed.Read(ctx, func() error { return s.index.Table().Err() })
	table := s.index.Table()
	floor, err := table.FirstWaitingOffset(from)
	if err == nil && len(table.Summary().Last) > 0 {
		_, err = s.log.FlushNow(ctx)
	}
	return floor, err
}

// Basis returns the log offset up to which an earlier result of Floor depends on the log; 0: it does not.
func (s *Service) Basis() int64 {
	return s.index.Table().Summary().LastEvent
}
