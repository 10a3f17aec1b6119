package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/dedup"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/traffic"
)

// Status says where the bytes of a message are; its numbers are the same as in the proto's PutStatus.
type Status int32

// Statuses, see services/storage/docs/INTERFACE.md for what each one promises.
const (
	PutOK                   Status = 1
	FlushDiskTimeout        Status = 2
	FlushSlaveTimeout       Status = 3
	SlaveNotAvailable       Status = 4
	InSyncReplicasNotEnough Status = 5
	DiskFull                Status = 6
	MessageIllegal          Status = 7
	NotMaster               Status = 8
)

// Message is what a producer hands over. The byte slices are read until Begin returns.
type Message struct {
	Topic          string
	QueueID        int32 // below 0: the store chooses in turn
	Routed         bool  // it comes from a client of RocketMQ, and QueueID follows a route, which may be old
	Flag, SysFlag  int32
	BornTimestamp  int64 // ms; 0: now
	BornHost       netip.AddrPort
	ReconsumeTimes int32
	Body           []byte
	Properties     []byte // encoded as record.AppendProperty does
	PutID          uint64 // the same in all tries of a put; 0: none
	// Of a repeat: when its first try began by the caller's clock, and how long ago, ms. FirstTry is 0 for a first try.
	FirstTry, Age int64
}

// Wait says what a put waits for.
type Wait struct {
	Acks    int           // slaves; below 0: as the store is set up
	Timeout time.Duration // for slaves; 0: the store's
	Flush   time.Duration // for the flush, where that is less than the store's; 0: the store's
	// Deadline takes the place of the context's deadline, unless it is zero.
	Deadline time.Time
	// Early learns that the messages are in the log, if the put then waits; it may be nil.
	Early interface{ Appended() }
	// Hurried refuses a repeat with ErrWouldWait if it has to ask what has become of its first copy.
	Hurried bool
}

// appended informs Early.
func (w Wait) appended(p *Pending) {
	if w.Early != nil && p.Status == PutOK && (p.flushed != nil || p.acked != nil) {
		w.Early.Appended()
	}
}

// Result says where a message is stored, and which nodes have it. Status says whether Offset and the rest are valid.
type Result struct {
	Status         Status
	Offset         int64 // of the record, bytes; -1 when it is not in the log
	Size           int32
	QueueID        int32
	QueueOffset    int64
	StoreTimestamp int64
	StoreHost      netip.AddrPort
	MessageID      string          // UNIQ_KEY
	Acked, Flushed int             // slaves that have it, and those among them that flushed it
	Waits          *waiting.Ticket // of a message that waits; its QueueOffset is -1
	Repeat         bool            // the message was in the log before, and the rest describes that copy
	Err            error           // why Status is not PutOK
}

// Pending is a message that is in the log and whose result is not known yet.
type Pending struct {
	Result
	// Batch has the result of each message after BeginBatch and Finish.
	Batch []Result
	// Expired, once it is closed, ends the waits of Finish as their timeouts would. It may be nil.
	Expired <-chan struct{}

	next int64 // end of what must be flushed and acked, bytes
	acks int
	from Replicas // which give the acks
	// The marks of the epoch that took the message: another epoch's marks may pass next with other bytes.
	flushed, acked *watermark.Mark // nil: not waited for
	began          time.Time       // when all that may wait before the append was behind
	deadline       time.Time       // of the wait for slaves
	flushBy        time.Time       // the same for the flush
	light          []lightDraft    // until the append
	only           *epoch          // the one that may take the message; nil: any
	check          *dedup.Check    // during the append; nil: the put is stored in any case
}

// scratch is the memory of one Begin. Where hundreds of goroutines put, the pool's memory is in the CPU's cache
// and their stacks are not.
type scratch struct {
	draft   record.Draft
	rec     []byte
	props   []byte
	sentOn  []byte
	batch   commitlog.Batch
	records [1][]byte
	check   dedup.Check
}

var scratchPool = sync.Pool{New: func() any { return new(scratch) }}

// maxScratch bounds what the pool keeps for the next put, bytes.
const maxScratch = 1 << 20

func putScratch(s *scratch) {
	if cap(s.rec) <= maxScratch {
		s.draft, s.batch, s.records[0] = record.Draft{}, commitlog.Batch{}, nil
		s.check.Reset()
		scratchPool.Put(s)
	}
}

// Begin appends one message without waiting. When the message is refused by a status (Offset is -1) Finish returns that
// at once.
func (s *Store) Begin(ctx context.Context, m *Message, w Wait) (Pending, error) {
	var p Pending
	if err := s.begin(ctx, m, w, &p); err != nil {
		return Pending{}, err
	}
	return p, nil
}

// Prepare returns what creates a topic that the next put to it would create; nil: there is nothing to do.
func (s *Store) Prepare(topic string) func(context.Context) {
	if record.CheckTopic(topic) != nil || rocketmq.IsInternalTopic(topic) {
		return nil
	}
	return s.topics.Prepare(topic)
}

func (s *Store) begin(ctx context.Context, m *Message, w Wait, p *Pending) (err error) {
	sc := scratchPool.Get().(*scratch) //nolint:errcheck // the pool holds nothing else
	defer putScratch(sc)
	if err := s.draft(ctx, m, 0, sc, p); err != nil {
		return err
	}
	switch {
	case !waiting.Asks(m.Properties):
		err = s.appendDraft(ctx, m.Properties, w, sc, p)
	case m.Routed && waiting.HasWaited(m.Properties, p.began.UnixMilli()):
		if m.PutID == 0 { // without an id the record would count as a delivery that RocketMQ has made
			sc.draft.SetPutID(record.NewPutID(), false)
		}
		err = s.appendDraft(ctx, m.Properties, w, sc, p)
	default:
		err = s.beginWaiting(ctx, w, sc, p)
	}
	if p.check = nil; p.Repeat {
		s.traffic.dropped.Add(p.began, 1, 0, traffic.Name{Topic: m.Topic})
	} else if p.Status == PutOK {
		s.traffic.put(p.began, m)
	}
	w.appended(p)
	return err
}

// beginWaiting appends a draft that may have to wait. Its light queues get it when it is delivered.
func (s *Store) beginWaiting(ctx context.Context, w Wait, sc *scratch, p *Pending) error {
	d, queueID := &sc.draft, p.QueueID
	waits, err := s.o.Waiting.Divert(d, p.began.UnixMilli(), s.o.Limits)
	if err != nil {
		return err
	}
	if waits {
		p.QueueID, p.light = d.QueueID, nil
	}
	if d.Topic == rocketmq.TopicTransactionHalf {
		waiting.SetSerial(d)
	}
	if err = s.appendDraft(ctx, d.Properties, w, sc, p); p.Repeat {
		return err
	}
	p.QueueID = queueID
	var v record.View
	if waits && p.Status == PutOK && record.Decode(sc.rec, &v) == nil {
		e, _ := s.o.Waiting.TicketOf(&v)
		p.Waits, p.QueueOffset = &e, -1
	}
	return err
}

func (s *Store) appendDraft(ctx context.Context, props []byte, w Wait, sc *scratch, p *Pending) error {
	sc.rec = record.Append(sc.rec[:0], &sc.draft, s.o.AppendPropCRC)
	sc.records[0] = sc.rec
	sc.batch.Records = sc.records[:]
	if err := s.plan(ctx, p, w, props); err != nil {
		return err
	}
	err := s.appendUnlessRepeat(ctx, w, sc, p)
	if err == nil && len(sc.batch.Records) == 0 {
		p.Result = resultOf(p.check.Repeats[0].First)
	}
	return err
}

// checkWait checks what a caller asks to wait for.
func (s *Store) checkWait(w Wait) error {
	if w.Acks > s.o.MaxAcks {
		return errdefs.Invalid("acks", "%d is more than the %d slaves that a send can wait for", w.Acks, s.o.MaxAcks)
	}
	if w.Timeout < 0 {
		return errdefs.Invalid("timeout", "%v is negative", w.Timeout)
	}
	return nil
}

// draft checks m, a record of the batch, and makes it sc.draft, with its properties completed in sc.
func (s *Store) draft(ctx context.Context, m *Message, index int, sc *scratch, p *Pending) error {
	if err := record.CheckTopic(m.Topic); err != nil {
		return err
	}
	if err := refuseReserved(m); err != nil {
		return err
	}
	if len(m.Body) == 0 && !mayBeEmpty(m) {
		return errdefs.Invalid("body", "is empty")
	}
	if s.queues.Batched(m.Topic) {
		return ErrBatchTopic.With("topic", m.Topic)
	}
	queueID, err := s.queueFor(ctx, m)
	if err != nil {
		return err
	}
	if p.began.IsZero() {
		p.began = s.o.Now()
	}
	d := &sc.draft
	*d = record.Draft{
		Topic: m.Topic, QueueID: queueID, Flag: m.Flag, SysFlag: m.SysFlag, BornTimestamp: m.BornTimestamp,
		BornHost: m.BornHost, StoreHost: s.o.StoreHost, Body: m.Body, Properties: m.Properties,
		ReconsumeTimes: m.ReconsumeTimes,
	}
	if d.BornTimestamp == 0 {
		d.BornTimestamp = p.began.UnixMilli()
	}
	if !d.BornHost.IsValid() {
		d.BornHost = s.o.StoreHost
	}
	if id, ok := record.FindProperty(m.Properties, record.PropertyUniqueKey); ok {
		p.MessageID = string(id)
	} else {
		d.Properties = s.addID(m.Properties, sc, p)
	}
	if err := cmp.Or(s.o.Limits.Validate(d), s.notePut(m, index, sc, p)); err != nil {
		return err
	}
	if sc.check.Window > 0 {
		countSentOn(sc)
	}
	p.QueueID, p.StoreHost = d.QueueID, s.o.StoreHost
	return s.draftLight(d, index, p)
}

// countSentOn tells a consumed message that is sent again from the copy that was consumed, if its record has the room.
func countSentOn(sc *scratch) {
	props := dedup.AppendSentOn(sc.sentOn[:0], sc.draft.Properties)
	if props != nil && len(props)+record.CRCSize <= record.MaxProperties {
		sc.sentOn, sc.draft.Properties = props, props
	}
}

// queueFor returns the queue that takes m, by the topic table.
func (s *Store) queueFor(ctx context.Context, m *Message) (int32, error) {
	if queueID, ok := s.graceQueue(m); ok {
		return queueID, nil
	}
	queueID, err := s.writeQueue(ctx, m)
	if err != nil { // the change that refuses m, and begins a grace time, may have come since the first look
		if queueID, ok := s.graceQueue(m); ok {
			return queueID, nil
		}
	}
	return queueID, err
}

func (s *Store) graceQueue(m *Message) (int32, bool) {
	if !m.Routed {
		return 0, false
	}
	return s.topics.GraceQueue(m.Topic, m.QueueID)
}

func (s *Store) writeQueue(ctx context.Context, m *Message) (int32, error) {
	switch n, err := s.topics.WriteQueues(ctx, m.Topic); {
	case err != nil:
		return 0, err
	case m.QueueID < 0:
		return s.topics.ReadableQueue(m.Topic, int32(s.turn.Add(1)%uint32(n))), nil
	// RocketMQ also takes a send to a queue that is only read.
	case int(m.QueueID) >= n && (!m.Routed || m.QueueID >= s.topics.ReadQueues(m.Topic)):
		return 0, errdefs.Invalid("queue_id", "%d is not a queue of topic %s, which has %d", m.QueueID, m.Topic, n)
	}
	return m.QueueID, nil
}

func (s *Store) addID(props []byte, sc *scratch, p *Pending) []byte {
	var id [idSize]byte
	p.MessageID = string(s.ids.appendID(id[:0], p.began))
	var pair [64]byte
	sc.props = record.AppendProperties(sc.props[:0], props)
	sc.props = record.AppendProperties(sc.props, record.AppendProperty(pair[:0], record.PropertyUniqueKey, p.MessageID))
	return sc.props
}

func refuseReserved(m *Message) error {
	if rocketmq.IsInternalTopic(m.Topic) {
		return errdefs.Invalid("topic", "%s belongs to the store itself", m.Topic)
	}
	if record.Transaction(m.SysFlag) != record.TransactionNone {
		return ErrNotBuilt.WithField("sys_flag").With("sys_flag", m.SysFlag).
			WithRemedy("clear the bits 0xC; a half message has the property TRAN_MSG=true")
	}
	return nil
}

var valueFalse = []byte("false")

// plan decides what the put will wait for and until when.
func (s *Store) plan(ctx context.Context, p *Pending, w Wait, props []byte) error {
	if err := s.checkWait(w); err != nil {
		return err
	}
	p.Offset = -1
	if s.o.SyncFlush {
		p.flushed = s.log.Flushed()
	}
	p.acks, p.from = w.Acks, s.replicas
	if w.Acks < 0 {
		p.acks, p.from = 0, s.o.Confirming
		if s.o.SyncMaster {
			p.acks = s.o.Required
		}
	}
	if v, ok := record.FindProperty(props, record.PropertyWait); ok && bytes.Equal(v, valueFalse) {
		p.flushed, p.acks = nil, 0
	}
	slaves, flush := cmp.Or(w.Timeout, s.o.SlaveTimeout), min(cmp.Or(w.Flush, s.o.FlushTimeout), s.o.FlushTimeout)
	if d, ok := deadlineOf(ctx, w); ok { // so that the caller learns that the message is in the log
		left := d.Sub(p.began)
		left -= margin(left)
		slaves, flush = min(slaves, left), min(flush, left)
	}
	p.deadline, p.flushBy = p.began.Add(slaves), p.began.Add(flush)
	return nil
}

// margin is the part of a caller's remaining time that is kept for the way of the answer.
func margin(left time.Duration) time.Duration {
	return min(left/10, 100*time.Millisecond)
}

// refused fills in the status of a put that is not even tried.
func (s *Store) refused(p *Pending) bool {
	if !s.o.SyncMaster || !s.o.RefuseWithoutReplicas {
		return false
	}
	if n := s.replicas.InSync(); n < s.o.Required {
		p.Status = InSyncReplicasNotEnough
		p.Err = errTooFew.With("in_sync", n).With("required", s.o.Required)
		return true
	}
	return false
}

var (
	errTooFew = errdefs.New(errdefs.FailedPrecondition, "IN_SYNC_REPLICAS_NOT_ENOUGH", "too few slaves are in sync").
			WithRemedy("look at the slaves in Status")
	errSlaveTimeout = errdefs.New(errdefs.DeadlineExceeded, "FLUSH_SLAVE_TIMEOUT",
		"fewer slaves than asked for confirmed in time; the message is in this node's log")
	errFlushTimeout = errdefs.New(errdefs.DeadlineExceeded, "FLUSH_DISK_TIMEOUT",
		"the flush was not confirmed in time; the message is in this node's log")
)

// append appends the batch to the queue of p and fills in p; a full disk is a status. It takes the records out of the
// batch that are repeats.
func (s *Store) append(ctx context.Context, p *Pending, b *commitlog.Batch, topic string) error {
	a, err := s.appendInEpoch(p, b, topic)
	if err != nil {
		return s.notAppended(p, err)
	}
	if p.Err != nil {
		return nil //nolint:nilerr // refused: the status says it
	}
	p.Status, p.Offset, p.QueueOffset, p.StoreTimestamp = PutOK, a.Offset, a.QueueOffset, a.StoreTimestamp
	if p.next = a.Next; len(b.Records) == 0 {
		return nil
	}
	p.Size = int32(len(b.Records[0]))
	s.metrics.appended(len(b.Records), a.Next-a.Offset)
	s.traffic.Stored.Add(p.began, len(b.Records), a.Next-a.Offset, traffic.Name{Topic: topic})
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		span.AddEvent("appended", trace.WithAttributes(attribute.Int64("offset", a.Offset)))
	}
	return nil
}

// appendInEpoch appends while the epoch lasts and takes its marks before, so that a later epoch cannot answer for it.
func (s *Store) appendInEpoch(p *Pending, b *commitlog.Batch, topic string) (commitlog.Appended, error) {
	if err := s.guard.Enter(); err != nil {
		return commitlog.Appended{}, err
	}
	defer s.guard.Leave()
	r := s.epoch.Load()
	switch {
	case s.stopped.Load():
		return commitlog.Appended{}, ErrStopping
	case r == nil:
		return commitlog.Appended{}, ErrOffsetsUnknown
	case p.only != nil && p.only != r:
		return commitlog.Appended{}, errEpochEnded
	case s.refused(p):
		return commitlog.Appended{}, nil
	}
	if p.flushed != nil {
		p.flushed = s.log.Flushed()
	}
	if p.acks > 0 {
		p.acked = p.from.Acked(p.acks)
	}
	b.Cursor, b.Now = s.cursor(r, topic, p.QueueID), p.began
	if p.check != nil {
		return s.appendOnce(r, p, b, topic)
	}
	return s.write(r, p, b, topic)
}

func (s *Store) write(r *epoch, p *Pending, b *commitlog.Batch, topic string) (commitlog.Appended, error) {
	if drafts := p.light; drafts != nil || record.IsLight(topic) {
		p.light = nil
		return s.appendLight(r, b, drafts, p.only == nil) // a message that has waited is confirmed already
	}
	return s.log.Append(b)
}

func (s *Store) notAppended(p *Pending, err error) error {
	switch {
	case errors.Is(err, vfs.ErrNoSpace):
		p.Status, p.Err = DiskFull, err
	case errors.Is(err, commitlog.ErrTooLarge):
		p.Status, p.Err = MessageIllegal, err
	default:
		return err
	}
	return nil
}
