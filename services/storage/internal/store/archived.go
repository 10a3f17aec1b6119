package store

import (
	"bytes"
	"context"
	"errors"
	"math"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

const (
	// ArchiveTimeout is the longest wait of one call for the archive.
	ArchiveTimeout = 2 * time.Second
	// archiveRetryPause is the pause before the next question to an archive that has refused one at once.
	archiveRetryPause = 50 * time.Millisecond
)

// oldestOffset returns the first offset that can be read of a queue whose local first offset is lo. While that is not
// known it returns 0, which moves no consumer.
func (s *Store) oldestOffset(q *queue.Queue, lo int64) (_ int64, known bool) {
	if s.archive == nil || lo == 0 || staysLocal(q.Topic()) {
		return lo, true
	}
	first, known := s.archive.First(q.Topic(), q.ID())
	if !known {
		return 0, false
	}
	return min(first, lo), true
}

// staysLocal is true for light queues, which have no blocks of their own, and for the topics that hold the broker's own
// state, which must not depend on the bucket.
func staysLocal(topic string) bool {
	return record.IsLight(topic) || rocketmq.IsInternalTopic(topic) ||
		strings.HasPrefix(topic, rocketmq.RetryPrefix+rocketmq.SystemGroupPrefix)
}

// awaitArchive asks until the archive answers or the wait is over. It uses up the wait also if the archive fails at
// once, so that callers who repeat without a pause do not spin.
func awaitArchive[T any](ctx context.Context, wait time.Duration, ask func(context.Context) (T, error)) (T, error) {
	waiting, cancel := context.WithTimeout(ctx, boundedWait(ctx, wait))
	defer cancel()
	for {
		answer, err := ask(waiting)
		if !errors.Is(err, ErrArchiveUnavailable) {
			return answer, err
		}
		if waiting.Err() != nil || !backoff.Sleep(waiting, archiveRetryPause) {
			if ctx.Err() != nil {
				err = ctx.Err()
			}
			return answer, err
		}
	}
}

// getArchived completes r for a read below the queue's local first offset lo. It reads one block at most.
func (s *Store) getArchived(ctx context.Context, q *queue.Queue, g *Get, r GetResult, lo int64) (GetResult, error) {
	block, err := awaitArchive(ctx, g.ArchiveWait, func(ctx context.Context) (Archived, error) {
		return s.archive.Read(ctx, g.Topic, g.QueueID, g.QueueOffset)
	})
	absent := block.First > g.QueueOffset && (err == nil || errors.Is(err, ErrArchiveDamaged))
	switch {
	case errors.Is(err, ErrArchiveUnavailable):
		r.Status = ArchivePending
		return r, nil
	case absent:
		// A gap must not raise Min, as consumers would give up the earlier messages that they have not finished.
		r.Min, _ = s.oldestOffset(q, lo)
		r.Status, r.Next, r.Gap = NoMatchedMessage, min(block.First, lo), true
		if g.QueueOffset < r.Min {
			r.Status, r.Next, r.Gap = OffsetTooSmall, r.Min, false
		}
		return r, nil
	case err != nil:
		return GetResult{}, fmtQueue(err, q, g.QueueOffset)
	}
	records := block.Records[g.QueueOffset-block.First:]
	if err := takeArchived(g, &r, records[:min(int64(len(records)), r.Max-r.Next, maxScan)]); err != nil {
		return GetResult{}, fmtQueue(err, q, r.Next)
	}
	r.Status = NoMatchedMessage
	if len(r.Records) > 0 {
		r.Status = Found
	}
	s.countRead(ctx, g, r.Records)
	return r, nil
}

// takeArchived copies the records that a read takes to r, and moves r.Next, at which they begin. A record that is
// damaged or too large fails only the read that begins with it.
func takeArchived(g *Get, r *GetResult, records [][]byte) error {
	picks, used := make([][]byte, 0, min(len(records), g.MaxMessages)), 0
	var v record.View
	for _, b := range records {
		if len(picks) == g.MaxMessages {
			break
		}
		err := record.Decode(b, &v)
		if err == nil && !passes(g.Filter, &v) {
			r.Next++
			continue
		}
		if len(picks) > 0 && used+len(b) > g.MaxBytes {
			break
		}
		if len(b) > g.MaxFirstBytes {
			return ErrTooLargeForReply.With("size", len(b)).With("limit", g.MaxFirstBytes)
		}
		if g.lacksMemoryFor(len(b)) {
			r.NeededBytes = len(b)
			break
		}
		if err = checkArchived(b, &v); err != nil && len(picks) > 0 {
			break
		} else if err != nil {
			return err
		}
		picks, used = append(picks, b), used+len(b)
		r.Next++
	}
	if len(picks) == 0 {
		return nil
	}
	free := g.buffer(used, len(picks))
	r.Records = g.list(len(picks))
	for _, b := range picks {
		r.Records = append(r.Records, Record{Bytes: free[:copy(free, b):len(b)], archived: true})
		rec := &r.Records[len(r.Records)-1]
		if err := record.Decode(rec.Bytes, &rec.View); err != nil {
			return err
		}
		rec.Offset, free = rec.View.PhysicalOffset, free[g.Room(rec):]
	}
	return nil
}

// checkArchived checks and decodes a record. The archive also has the records that were damaged in the log.
func checkArchived(b []byte, v *record.View) error {
	n, kind, err := record.CheckView(b, 0, record.CheckOptions{CRC: true, OnePass: true}, v)
	if err != nil {
		return ErrArchiveDamaged.Wrap(err)
	}
	if kind != record.Record || n != len(b) {
		return ErrArchiveDamaged
	}
	return nil
}

// archivedByOffset reads a record below the log's first offset. It returns gone if the archive lacks it too.
func (s *Store) archivedByOffset(ctx context.Context, offset int64, size int, gone error) (Record, error) {
	b, err := awaitArchive(ctx, ArchiveTimeout, func(ctx context.Context) ([]byte, error) {
		return s.archive.Record(ctx, offset)
	})
	switch {
	case err != nil:
		return Record{}, err
	case b == nil:
		return Record{}, gone
	case size > 0 && size != len(b):
		return Record{}, errOtherSize.With("offset", offset).With("size", len(b))
	}
	r := Record{Offset: offset, Bytes: bytes.Clone(b), archived: true}
	if err := checkArchived(r.Bytes, &r.View); err != nil {
		return Record{}, err
	}
	return r, nil
}

// SearchWithArchive is SearchOffset that also finds archived messages. It asks the archive only about a time before the
// local log, so that the search for a recent time or for the end of a queue does not depend on the bucket.
func (s *Store) SearchWithArchive(
	ctx context.Context, topic string, queueID int32, storeTime int64,
) (int64, QueueInfo, error) {
	offset, info, err := s.SearchOffset(topic, queueID, storeTime)
	if err != nil || info.Archived == 0 || s.beginsBefore(storeTime) {
		return offset, info, err
	}
	archived, err := awaitArchive(ctx, ArchiveTimeout, func(ctx context.Context) (int64, error) {
		return s.archive.SearchByTime(ctx, topic, queueID, storeTime)
	})
	if err != nil {
		return 0, info, err
	}
	return min(offset, archived), info, nil
}

// CountArchivedBeyond completes the queues that ListQueues has returned for an offset of the log. If the offset lies
// before the local log, a queue's end still counts the archived messages beyond the offset. A consumer that went back
// only to that end would skip these messages.
func (s *Store) CountArchivedBeyond(ctx context.Context, queues []QueueInfo, below int64) {
	if s.archive == nil || below <= 0 || below >= s.log.FirstOffset() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, boundedWait(ctx, ArchiveTimeout))
	defer cancel()
	for i := range queues {
		q := &queues[i]
		if q.Archived == 0 {
			continue
		}
		first, err := s.archive.FirstAfterLogOffset(ctx, q.Topic, q.ID, below)
		if err != nil || q.ArchiveUnknown {
			first, q.Archived, q.ArchiveUnknown = 0, q.Min, true
		}
		q.ArchivedBeyond = min(max(q.Min-first, 0), q.Archived)
	}
}

// beginsBefore reports whether the local log is known to have all messages that were stored from a time on.
func (s *Store) beginsBefore(storeTime int64) bool {
	if storeTime == math.MaxInt64 {
		return true
	}
	first, err := s.GetByOffset(s.log.FirstOffset(), 0)
	return err == nil && first.View.StoreTimestamp < storeTime
}

// AwaitHead is Head that also knows archived messages. It waits for the archive until ctx ends, and returns no head
// if that has not answered.
func (s *Store) AwaitHead(
	ctx context.Context, topic string, queueID int32, queueOffset int64, shown func(*record.View) bool,
) (Head, error) {
	head, err := s.Head(topic, queueID, queueOffset, shown)
	if s.archive == nil || err != nil || head != (Head{}) {
		return head, err
	}
	q := s.queues.Lookup(topic, queueID)
	if q == nil {
		return head, nil
	}
	lo, err := q.MinFrom(s.log.FirstOffset())
	if oldest, _ := s.oldestOffset(q, lo); err != nil || queueOffset < oldest || queueOffset >= lo {
		return head, err
	}
	if block, err := s.archive.Read(ctx, topic, queueID, queueOffset); err == nil && block.First <= queueOffset {
		if v := new(record.View); record.Decode(block.Records[queueOffset-block.First], v) == nil {
			head = headOf(v, shown)
		}
	}
	return head, nil
}
