package store

import (
	"cmp"
	"context"
	"net/netip"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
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
	// For a retry, FirstTry is when the first try began by the caller's clock, and Age how long ago, in ms. Otherwise
	// both are 0.
	FirstTry, Age int64
}

// Wait says what a put waits for.
type Wait struct {
	Acks    int           // how many slaves must confirm; below 0, the store's setting applies
	Timeout time.Duration // bounds the wait for slaves; with 0, the store's setting applies
	Flush   time.Duration // shortens the store's wait for the flush, unless it is 0
	// Deadline takes the place of the context's deadline, unless it is zero.
	Deadline time.Time
	// Came gives the put its place among those that wait for room. If it is zero, the put has come just now.
	Came time.Time
	// Unrefusable has the put appended, and not refused, if it finds no room in its time.
	Unrefusable bool
	// Early learns that the messages are in the log, if the put then waits; it may be nil.
	Early interface{ Appended() }
	// NonBlocking refuses a put with ErrWouldWait if its append would wait for anything but the disk or for room.
	NonBlocking bool
	// AwaitSlaves keeps a put waiting although too few slaves are in sync.
	AwaitSlaves bool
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
	Offset         int64 // the record's log offset; -1 when it is not in the log
	Size           int32
	QueueID        int32
	QueueOffset    int64
	StoreTimestamp int64
	StoreHost      netip.AddrPort
	MessageID      string          // UNIQ_KEY
	Acked, Flushed int             // slaves that have it, and those among them that flushed it
	Ticket         *waiting.Ticket // is set for a message that waits, whose QueueOffset is -1
	Duplicate      bool            // the message was in the log before, and the rest describes that copy
	Err            error           // why Status is not PutOK
}

// Pending is a message that is in the log and whose result is not known yet.
type Pending struct {
	Result
	// Batch has the result of each message after BeginBatch and Finish.
	Batch []Result

	next         int64 // end of what must be flushed and acked, bytes
	acks         int
	awaitsSlaves bool     // See Wait.AwaitSlaves.
	replicas     Replicas // the replicas that confirm the put
	// The marks of the epoch that took the message: another epoch's watermarks may pass next with other bytes.
	flushed, acked *watermark.Mark // nil: not waited for
	began          time.Time       // when the waits before the append were over
	appendedAt     time.Time       // is zero if nothing was written
	stages         Stages          // lacks the last wait, see Stages
	deadline       time.Time       // ends the wait for slaves
	flushBy        time.Time       // ends the wait for the flush
}

// Begin is BeginGroup for one message. When the message is refused by a status (Offset is -1) Finish returns that at
// once.
func (s *Store) Begin(ctx context.Context, m *Message, w Wait) (Pending, error) {
	g := s.newGroup()
	g.message[0] = *m
	return g.beginOne(Put{Context: ctx, Messages: g.message[:], Wait: w})
}

// TopicCreatorIfMissing returns a function that creates a missing topic ahead of its put, or else nil.
func (s *Store) TopicCreatorIfMissing(topic string) func(context.Context) {
	if record.CheckTopic(topic) != nil || rocketmq.IsInternalTopic(topic) {
		return nil
	}
	return s.topics.TopicCreatorIfMissing(topic)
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
	return s.topics.QueueForOldRoute(m.Topic, m.QueueID)
}

func (s *Store) writeQueue(ctx context.Context, m *Message) (int32, error) {
	switch n, err := s.topics.WriteQueues(ctx, m.Topic); {
	case err != nil:
		return 0, err
	case m.QueueID < 0:
		return s.topics.ReadableQueue(m.Topic, int32(s.nextQueue.Add(1)%uint32(n))), nil
	// RocketMQ also takes a send to a queue that is only read.
	case int(m.QueueID) >= n && (!m.Routed || m.QueueID >= s.topics.ReadQueues(m.Topic)):
		return 0, errdefs.Invalid("queue_id", "%d is not a queue of topic %s, which has %d", m.QueueID, m.Topic, n)
	}
	return m.QueueID, nil
}

// planWaits decides what the put will wait for and until when. With noWait, its message has asked to wait for nothing.
func (s *Store) planWaits(ctx context.Context, p *Pending, w Wait, noWait bool) error {
	if err := s.checkWait(w); err != nil {
		return err
	}
	p.Offset, p.awaitsSlaves = -1, w.AwaitSlaves
	if s.o.SyncFlush {
		p.flushed = s.log.Flushed()
	}
	p.acks, p.replicas = w.Acks, s.replicas
	if w.Acks < 0 {
		p.acks, p.replicas = 0, s.o.Confirming
		if s.o.SyncMaster {
			p.acks = s.o.Required
		}
	}
	if noWait {
		p.flushed, p.acks = nil, 0
	}
	slaves, flush := cmp.Or(w.Timeout, s.o.SlaveTimeout), min(cmp.Or(w.Flush, s.o.FlushTimeout), s.o.FlushTimeout)
	if d, ok := deadlineOf(ctx, w); ok { // so that the caller learns that the message is in the log
		left := d.Sub(p.began)
		left -= replyMargin(left)
		slaves, flush = min(slaves, left), min(flush, left)
	}
	p.deadline, p.flushBy = p.began.Add(slaves), p.began.Add(flush)
	return nil
}

// replyMargin is the part of a caller's remaining time that is kept for the way of the answer.
func replyMargin(left time.Duration) time.Duration {
	return min(left/10, 100*time.Millisecond)
}

// refused fills in the status of a put that is not even tried.
func (s *Store) refused(p *Pending) bool {
	if !s.o.SyncMaster || !s.o.RefuseWithoutReplicas {
		return false
	}
	if n := s.replicas.InSync(); n < s.o.Required {
		p.Status = InSyncReplicasNotEnough
		p.Err = s.adviseWitness(errTooFew).With("in_sync", n).With("required", s.o.Required)
		return true
	}
	return false
}

// adviseWitness gives an error about missing slaves the remedy of a pair, if a witness would help.
func (s *Store) adviseWitness(err *errdefs.Error) *errdefs.Error {
	if !s.o.NeedsWitness {
		return err
	}
	return err.WithRemedy("start the pair's other node; add a witness, so that sends go on while one node is away")
}

var (
	errTooFew = errdefs.New(errdefs.FailedPrecondition, "IN_SYNC_REPLICAS_NOT_ENOUGH", "too few slaves are in sync").
			WithRemedy("look at the slaves in Status")
	errSlaveTimeout = errdefs.New(errdefs.DeadlineExceeded, "FLUSH_SLAVE_TIMEOUT",
		"fewer slaves than asked for confirmed in time; the message is in this node's log")
	errFlushTimeout = errdefs.New(errdefs.DeadlineExceeded, "FLUSH_DISK_TIMEOUT",
		"the flush was not confirmed in time; the message is in this node's log")
)
