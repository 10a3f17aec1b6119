package store

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/store/traffic"
)

// GetStatus says what a read met; its numbers are the same as in the proto's GetStatus.
type GetStatus int32

// Statuses of a read.
const (
	Found            GetStatus = 1
	NoMatchedMessage GetStatus = 2
	NoNewMessage     GetStatus = 3
	OffsetTooSmall   GetStatus = 4
	OffsetOverflow   GetStatus = 5
	NoQueue          GetStatus = 6
	ArchivePending   GetStatus = 7
)

// Get asks for messages of a queue.
type Get struct {
	Topic       string
	QueueID     int32
	QueueOffset int64
	MaxMessages int // above 0
	MaxBytes    int // bounds the records, and is above 0; the first message may exceed it
	// MaxFirstBytes is the most that the first message may have, bytes.
	MaxFirstBytes int
	// ReservedBytes is 0, or the memory that the reader has. A larger first message is only named, in NeededBytes.
	ReservedBytes int
	Filter        record.TagFilter
	// Select, unless it is nil, lets the read pass over the intact records in memory whose properties it rejects.
	Select func(properties []byte) bool
	// MaxSpan, unless it is 0, exceeds the distance between the queue offsets of the messages.
	MaxSpan int64
	Group   string // the consumer group whose traffic is counted, or empty
	// FurtherGroups receive the same records, which are counted for them too.
	FurtherGroups []string
	// ArchiveWait is the longest wait for the archive, after which the status is ArchivePending.
	ArchiveWait time.Duration
	// NonBlocking has the read fail, and count nothing, unless it is short and needs only memory.
	NonBlocking bool
	// Uncounted leaves the counting to CountPulled, as it is not known yet who will get the records.
	Uncounted bool
	// SkipDeleted passes over the messages from before the topic's last deletion.
	SkipDeleted bool
	Layout
}

// Layout says where the records of a Get are put.
type Layout struct {
	// Buffer returns a buffer of so many bytes; nil: it is allocated.
	Buffer func(size int) []byte
	// Added leaves room after each record, so that record.AppendPatched can add so many bytes to it where it lies.
	Added int
	// Fits reports whether a buffer may take so many records with so many bytes. A buffer takes at least one record.
	// The records share one buffer if it is nil, or if they come from the archive.
	Fits func(count, bytes int) bool
	// Records is memory for GetResult.Records, which would be most of what a read allocates; may be nil. The read
	// extends it to all entries that it may have written.
	Records *[]Record
}

// GetResult is what a read found. Each record is a copy that belongs to the caller.
type GetResult struct {
	Status   GetStatus
	Records  []Record
	Next     int64 // queue offset to read on from
	Min, Max int64 // first and next queue offset that readers may see, with the archive
	Hints    []SlaveHint
	Gap      bool // with NoMatchedMessage: the messages up to Next are gone
	// NeededBytes is 0, or with NoMatchedMessage the size of the message at Next, which exceeds Get.ReservedBytes.
	NeededBytes int
}

// Record is a copy of a record and its decoded view, whose slices point into it.
type Record struct {
	Offset int64
	Bytes  []byte
	View   record.View

	archived bool
}

// ErrTooLargeForReply says that the next message alone exceeds the caller's limit.
var ErrTooLargeForReply = errdefs.New(errdefs.ResourceExhausted, "MESSAGE_LARGER_THAN_REPLY",
	"the next message is larger than the reply may be").WithRemedy("raise the message size limit of the caller, or skip the message")

// Get reads messages from a queue. It waits for the disk unless g says NonBlocking, but not for new messages.
func (s *Store) Get(ctx context.Context, g *Get) (GetResult, error) {
	if err := s.topics.CheckRead(rocketmq.ParentOrSelf(g.Topic), g.QueueID); err != nil {
		return GetResult{}, err
	}
	q := s.queues.Lookup(g.Topic, g.QueueID)
	if q == nil {
		return s.getWithoutQueue(g)
	}
	if g.SkipDeleted {
		if next := s.skipDeleted(q, g.QueueOffset); next > g.QueueOffset {
			return s.getAfterDeleted(ctx, *g, next)
		}
	}
	readable := s.log.Readable().Load()
	if g.NonBlocking {
		return s.getNonBlocking(ctx, q, g, readable)
	}
	lo, hi, err := s.bounds(q, readable)
	if err != nil {
		return GetResult{}, err
	}
	r := GetResult{Next: g.QueueOffset, Min: lo, Max: hi}
	if s.archive != nil {
		r.Min, _ = s.oldestOffset(q, lo)
	}
	switch {
	case g.QueueOffset < r.Min:
		r.Status, r.Next = OffsetTooSmall, r.Min
		return r, nil
	case g.QueueOffset < lo:
		return s.getArchived(ctx, q, g, r, lo)
	case g.QueueOffset > hi && !s.mayLag(g, q.Max()):
		r.Status, r.Next = OffsetOverflow, hi
		return r, nil
	case g.QueueOffset >= hi:
		r.Status = NoNewMessage
		return r, nil
	}
	if err := s.collect(ctx, q, g, &r); err != nil {
		if s.removed(q, r.Next) {
			return s.Get(ctx, g) // OffsetTooSmall now, or in the archive
		}
		if ctx.Err() != nil {
			return GetResult{}, err
		}
		err = s.explainFailure(q, r.Next, err)
		if len(r.Records) == 0 { // Else the caller gets the messages before the damage, and its next read fails.
			return GetResult{}, err
		}
	}
	r.Status = NoMatchedMessage
	if len(r.Records) > 0 {
		r.Status, r.Hints = Found, s.slaveHints(q, &r, readable)
	}
	s.countRead(ctx, g, r.Records)
	return r, nil
}

// getWithoutQueue is Get for a queue that this node does not have.
func (s *Store) getWithoutQueue(g *Get) (GetResult, error) {
	if s.queues.Batched(g.Topic) {
		return GetResult{}, ErrBatchTopic.With("topic", g.Topic)
	}
	r := GetResult{Status: NoQueue}
	if s.mayLag(g, 0) {
		r.Next = g.QueueOffset
	}
	return r, nil
}

// countRead counts the records of a read in the traffic and the metrics.
func (s *Store) countRead(ctx context.Context, g *Get, records []Record) {
	if g.Uncounted {
		return
	}
	count := traffic.Count{Calls: 1, Messages: int64(len(records))}
	for i := range records {
		count.Bytes += int64(len(records[i].Bytes))
	}
	s.CountPulled(ctx, g.Topic, g.Group, count)
	for _, group := range g.FurtherGroups {
		s.CountPulled(ctx, g.Topic, group, count)
	}
}

// CountPulled counts messages that a consumer group has got. Without a group, only the metrics count them.
func (s *Store) CountPulled(ctx context.Context, topic, group string, count traffic.Count) {
	if count.Messages > 0 && group != "" {
		s.traffic.read(s.o.Now(), topic, group, count)
	}
	s.metrics.got(ctx, int(count.Messages))
}

// removed reports whether retention has removed the message at a queue offset.
func (s *Store) removed(q *queue.Queue, at int64) bool {
	lo, err := q.MinFrom(s.log.FirstOffset())
	return err == nil && at < lo
}

// mayLag reports whether the caller may have read up to its offset on another node. The writable master knows: then its
// log has these messages, in the queue, which ends at queued, or in what it has taken over with its epoch.
func (s *Store) mayLag(g *Get, queued int64) bool {
	r := s.epoch.Load()
	if r == nil || s.gate.CheckWritable() != nil {
		return true
	}
	return g.QueueOffset >= 0 && g.QueueOffset <= max(queued, r.inherited[queueKey{g.Topic, g.QueueID}])
}

// collect fills r.Records and moves r.Next. After an error, r.Next is the first message that was not read.
func (s *Store) collect(ctx context.Context, q *queue.Queue, g *Get, r *GetResult) error {
	picks, _, err := s.selectUnits(ctx, q, g, r, make([]selectedUnit, 0, 64))
	if err != nil || len(picks) == 0 {
		return err
	}
	if err := s.fetch(ctx, picks); err != nil {
		return err
	}
	slot, err := s.log.AwaitColdSlot(ctx, picks[0].LogOffset)
	if err != nil {
		return err
	}
	defer slot.End()
	if err := s.copyRecords(q, g, r, picks); err != nil {
		return err
	}
	return ctx.Err()
}

// copyRecords fills r.Records with the picked records.
func (s *Store) copyRecords(q *queue.Queue, g *Get, r *GetResult, picks []selectedUnit) error {
	fill := s.fill
	if g.NonBlocking {
		fill = s.fillFromCache
	}
	var free []byte
	r.Records = g.list(len(picks))
	retries := isRetryTopic(g.Topic)
	for i, bufferEnd := 0, 0; i < len(picks); i++ {
		if i == bufferEnd {
			count, size := g.nextBuffer(picks[i:])
			free, bufferEnd = g.buffer(size, count), i+count
		}
		p := picks[i]
		r.Records = append(r.Records, Record{Offset: p.LogOffset, Bytes: free[:p.Size:p.Size]})
		rec := &r.Records[len(r.Records)-1]
		err := fill(rec)
		if err == nil && !isRecordOf(&rec.View, q, p) {
			err = errWrongUnit
		}
		if err != nil {
			r.Records, r.Next = r.Records[:len(r.Records)-1], p.queueOffset
			return fmtQueue(err, q, r.Next)
		}
		if !passes(g.Filter, &rec.View) || retries && s.isOriginDeleted(&rec.View) {
			r.Records = r.Records[:len(r.Records)-1]
			continue
		}
		free = free[g.Room(rec):]
		if record.IsLight(g.Topic) { // consumers go on, and commit, by the place that a message states
			rec.View.Topic, rec.View.QueueID, rec.View.QueueOffset = []byte(g.Topic), g.QueueID, p.queueOffset
		}
	}
	return nil
}

// fetch has the disk read the records that are not in memory, all at once.
func (s *Store) fetch(ctx context.Context, picks []selectedUnit) error {
	first := slices.IndexFunc(picks, func(p selectedUnit) bool { return !s.log.Cached(p.LogOffset, int(p.Size)) })
	if first < 0 {
		return nil
	}
	spans := make([]commitlog.Span, 0, len(picks)-first)
	for _, p := range picks[first:] {
		spans = append(spans, commitlog.Span{From: p.LogOffset, To: p.End()})
	}
	return s.log.Fetch(ctx, spans)
}

// nextBuffer returns how many of the first records share a buffer, and their bytes.
func (l Layout) nextBuffer(picks []selectedUnit) (count, size int) {
	for _, p := range picks {
		if count > 0 && l.Fits != nil && !l.Fits(count+1, size+int(p.Size)) {
			break
		}
		count, size = count+1, size+int(p.Size)
	}
	return count, size
}

// buffer returns room for n records that have size bytes together.
func (l Layout) buffer(size, n int) []byte {
	size += n * (l.Added + 1) // the last property may lack its separator
	if l.Buffer == nil {
		return make([]byte, size)
	}
	return l.Buffer(size)
}

// list returns an empty list with room for n records.
func (l Layout) list(n int) []Record {
	if l.Records == nil {
		return make([]Record, 0, n)
	}
	*l.Records = slices.Grow((*l.Records)[:0], n)[:max(n, len(*l.Records))]
	return (*l.Records)[:0]
}

// Room returns how much of its buffer a record takes.
func (l Layout) Room(r *Record) int {
	return max(len(r.Bytes), record.PatchedSize(&r.View, l.Added))
}

func passes(f record.TagFilter, v *record.View) bool {
	if f.All() {
		return true
	}
	tag, _ := v.Property(record.PropertyTags)
	return f.Match(tag)
}

func fmtQueue(err error, q *queue.Queue, at int64) error {
	if e := errdefs.As(err); e != nil {
		return e.With("topic", q.Topic()).With("queue_id", q.ID()).With("queue_offset", at)
	}
	return err
}

// record copies the record of size bytes at offset and decodes it.
func (s *Store) record(offset int64, size int) (Record, error) {
	r := Record{Offset: offset, Bytes: make([]byte, size)}
	err := s.fill(&r)
	if err != nil {
		s.o.Inspector.InspectOffset(offset)
	}
	return r, err
}

// fill copies the record at r.Offset into r.Bytes, and checks and decodes the copy: the log may change under a reader.
func (s *Store) fill(r *Record) error {
	offset, size := r.Offset, len(r.Bytes)
	b, release, err := s.log.View(offset, size)
	if err != nil {
		return err
	}
	n := copy(r.Bytes, b)
	release()
	if err := s.log.Unreadable(offset, size); err != nil {
		return damagedAt(offset, err)
	}
	return r.check(n)
}

// check checks and decodes a record of which the log had n bytes.
func (r *Record) check(n int) error {
	offset, size := r.Offset, len(r.Bytes)
	checks := record.CheckOptions{CRC: true, Offset: true, OnePass: true}
	_, kind, err := record.CheckView(r.Bytes[:n], offset, checks, &r.View)
	if err == nil && (kind != record.Record || n < size) {
		return ErrNoRecord.With("offset", offset)
	}
	return err
}

// bounds are the first and the next queue offset of what lies completely below readable. Right after a restart a queue may
// hold units beyond it.
func (s *Store) bounds(q *queue.Queue, readable int64) (lo, hi int64, err error) {
	lo, err = q.MinFrom(s.log.FirstOffset())
	hi, below := q.MaxBelow(readable)
	if err != nil || below || hi <= lo {
		return lo, hi, err
	}
	end, err := unitEnd(q, hi-1)
	if err != nil || end <= readable {
		return lo, hi, err
	}
	first, last := lo, hi-1 // the unit at last ends beyond readable
	for first < last {
		mid := first + (last-first)/2
		if end, err = unitEnd(q, mid); err != nil {
			return lo, lo, err
		}
		if end > readable {
			last = mid
		} else {
			first = mid + 1
		}
	}
	return lo, first, nil
}

// unitEnd is the log offset after the message of the unit, 0 where there is none.
func unitEnd(q *queue.Queue, at int64) (int64, error) {
	var u [1]queue.Unit
	if _, err := q.Read(at, u[:]); err != nil || u[0].Blank() {
		if at < q.Min() {
			return 0, nil // retention has just removed it
		}
		return 0, err
	}
	return u[0].End(), nil
}

// WaitNew blocks until a reader may see a message at or behind queueOffset of the queue, or ctx ends. dispatched is the
// mark of what is built into queues; it serves for a queue that does not exist yet.
func (s *Store) WaitNew(ctx context.Context, topic string, queueID int32, queueOffset int64, dispatched func() *watermark.Mark) error {
	for {
		built := dispatched()
		seen := built.Load()
		readable := s.log.Readable()
		seenReadable := readable.Load()
		var err error
		if q := s.queues.Lookup(topic, queueID); q == nil || !q.Follows() && q.Max() <= queueOffset {
			err = built.Wait(ctx, seen+1)
		} else if grown := q.Grown(); grown.Load() <= queueOffset {
			err = grown.Wait(ctx, queueOffset+1)
		} else {
			_, hi, berr := s.bounds(q, seenReadable)
			if berr != nil {
				return berr
			}
			if hi > queueOffset {
				return nil
			}
			err = readable.Wait(ctx, seenReadable+1)
		}
		if err != nil && !errors.Is(err, watermark.ErrTruncated) {
			return err
		}
	}
}
