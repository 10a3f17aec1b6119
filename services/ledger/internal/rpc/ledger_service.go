package rpc

import (
	"context"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/types/known/durationpb"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/idempotency"
	"github.com/tandemlog/tandem/services/ledger/internal/peer"
	"github.com/tandemlog/tandem/services/ledger/internal/spans"
)

// Appender takes appends: see idempotency.Appender.
type Appender interface {
	Append(idempotency.Request) (*idempotency.Pending, error)
	Stream() *idempotency.Stream
	Window() int
}

// Reader confirms reads: see node.Node. Committed's mark ends with the node.
type Reader interface {
	Read(ctx context.Context) (raft.Index, error)
	Committed() *watermark.Mark
	Soft() consensus.SoftState
}

// Log is where entries are read: see entrylog.Log.
type Log interface {
	First() raft.Index
	View(first raft.Index, count int, limit int64) (b []byte, n int, release func(), err error)
}

// Limits of requests and replies.
type Limits struct {
	MaxBody         int   // of an entry, bytes
	MaxBatchEntries int   // of a request
	MaxBatchBytes   int64 // of a request's bodies
	MaxReply        int   // bytes
	AppendTimeout   time.Duration
	// Leaderless is how long a tail waits for entries on a node that knows no leader.
	Leaderless time.Duration
}

// Ledger implements LedgerService.
type Ledger struct {
	ledgerv1.UnimplementedLedgerServiceServer

	currency currency

	appends Appender
	reads   Reader
	log     Log
	limits  Limits
	refused *peer.Refusals
	meters  instruments
	tracer  trace.Tracer
}

// NewLedger makes the service.
func NewLedger(a Appender, r Reader, log Log, limits Limits, o Telemetry) (*Ledger, error) {
	meters, err := newInstruments(o.Meter)
	return &Ledger{
		appends: a, reads: r, log: log, limits: limits, refused: o.Refused, meters: meters, tracer: o.Tracer,
	}, err
}

// fail counts an error and adds the address of the leader that it names, and the generation.
func (s *Ledger) fail(err error) error {
	soft := s.reads.Soft()
	err = withLeader(err, soft.Record)
	if g := soft.Generation; g.Number > 0 {
		if e := errdefs.As(err); e != nil {
			err = e.With("generation", g)
		}
	}
	return s.refused.Count(err)
}

// generation goes into every answer. It changes only while the log is empty.
func (s *Ledger) generation() *ledgerv1.Generation {
	return peer.EncodeGeneration(s.reads.Soft().Generation)
}

// groupID goes into the answers to reads, once it is settled.
func (s *Ledger) groupID() uint64 {
	if g := s.reads.Soft().Group; g.Settled {
		return g.ID
	}
	return 0
}

// ErrOtherGroup refuses a request that names another group than the node's.
var ErrOtherGroup = errdefs.New(errdefs.FailedPrecondition, "WRONG_GROUP",
	"the node is of another group than the request; nothing was changed").
	WithRemedy("take its address from the client's list; if the group was begun anew, restart the client")

// CheckID refuses a request that names an id other than the id of the node's group. 0 names any, and a blank node has
// nothing that a request could change.
func CheckID(id uint64, s *consensus.SoftState) error {
	if id == 0 || id == s.Group.ID || s.Blank {
		return nil
	}
	return ErrOtherGroup.With("got", s.Group).With("want", raft.Identity{ID: id})
}

func (s *Ledger) checkID(id uint64) error {
	soft := s.reads.Soft()
	return CheckID(id, &soft)
}

// membersIndex goes into every answer too.
func (s *Ledger) membersIndex() int64 { return int64(s.reads.Soft().Record.At.Index) }

func withLeader(err error, members *raft.Record) error {
	e := errdefs.As(err)
	if e == nil || e.Meta["leader"] == "" {
		return err
	}
	if m, _ := members.Member(raft.NodeID(e.Meta["leader"])); m.Address != "" {
		return e.With("leader_address", m.Address)
	}
	return err
}

// Append implements LedgerService.
func (s *Ledger) Append(ctx context.Context, req *ledgerv1.AppendRequest) (*ledgerv1.AppendResponse, error) {
	if err := s.checkID(req.GetGroupId()); err != nil {
		return nil, s.fail(err)
	}
	r, err := s.request([][]byte{req.GetBody()}, req.GetChannel(), req.GetKey(), "body")
	if err != nil {
		return nil, s.fail(err)
	}
	done, err := s.append(ctx, r)
	if err != nil {
		return nil, s.fail(err)
	}
	return &ledgerv1.AppendResponse{
		Index: int64(done.Indexes[0]), Term: int64(done.Term), Repeated: done.Repeated > 0, CommittedIndex: s.committed(),
		Generation: s.generation(), MembersIndex: s.membersIndex(),
		TraceId: traceID(trace.SpanFromContext(ctx)),
	}, nil
}

// AppendBatch implements LedgerService.
func (s *Ledger) AppendBatch(ctx context.Context, req *ledgerv1.AppendBatchRequest) (*ledgerv1.AppendBatchResponse, error) {
	if err := s.checkID(req.GetGroupId()); err != nil {
		return nil, s.fail(err)
	}
	r, err := s.request(req.GetBodies(), req.GetChannel(), req.GetKey(), "bodies")
	if err != nil {
		return nil, s.fail(err)
	}
	done, err := s.append(ctx, r)
	if err != nil {
		return nil, s.fail(err)
	}
	return &ledgerv1.AppendBatchResponse{
		Indexes: indexesOf(nil, done.Indexes), Term: int64(done.Term), RepeatedEntries: int32(done.Repeated),
		CommittedIndex: s.committed(), Generation: s.generation(), MembersIndex: s.membersIndex(),
		TraceId: traceID(trace.SpanFromContext(ctx)),
	}, nil
}

func indexesOf(dst []int64, from []raft.Index) []int64 {
	for _, i := range from {
		dst = append(dst, int64(i))
	}
	return dst
}

func (s *Ledger) committed() int64 { return s.reads.Committed().Load() }

// append queues a request and waits for it, a little less long than the caller does.
func (s *Ledger) append(ctx context.Context, r idempotency.Request) (idempotency.Result, error) {
	if err := authz.From(ctx).Send(ctx, len(r.Bodies), sizeOf(r.Bodies)); err != nil {
		return idempotency.Result{}, err
	}
	timeout := s.limits.AppendTimeout
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		timeout = min(timeout, left-min(left/10, deadlineMargin))
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r.Caller = spans.CallerOf(trace.SpanFromContext(ctx))
	began := time.Now()
	p, err := s.appends.Append(r)
	if err != nil {
		return idempotency.Result{}, err
	}
	done, err := p.Wait(ctx)
	s.meters.waited(ctx, 1, began, err)
	if err != nil {
		return done, err
	}
	s.appended(ctx, &done)
	return done, nil
}

// deadlineMargin is what an answer needs to reach the caller before its deadline, at most.
const deadlineMargin = 50 * time.Millisecond

// appended counts what was committed.
func (s *Ledger) appended(ctx context.Context, done *idempotency.Result) {
	s.meters.appended(len(done.Indexes), done.Repeated)
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		span.AddEvent("committed", trace.WithAttributes(
			attribute.Int64("index", int64(done.Indexes[0])), attribute.Int("entries", len(done.Indexes)), attribute.Int("repeated", done.Repeated)))
	}
}

// request checks what is to be appended; field names the bodies.
func (s *Ledger) request(bodies [][]byte, channel int32, key *ledgerv1.IdempotenceKey, field string) (idempotency.Request, error) {
	r := idempotency.Request{Bodies: bodies, Channel: channel}
	if err := s.checkBodies(bodies, channel, field); err != nil || key == nil {
		return r, err
	}
	client, err := clientOf(key.GetClientId(), "key.client_id")
	switch {
	case err != nil:
		return r, err
	case key.GetSequence() == 0:
		return r, errdefs.Invalid("key.sequence", "is 0; sequences begin at 1")
	case key.GetSequence()+uint64(len(bodies)) < key.GetSequence():
		return r, errdefs.Invalid("key.sequence", "%d leaves no room for %d entries", key.GetSequence(), len(bodies))
	case key.GetAfterIndex() < int64(raft.NoIndex):
		return r, errdefs.Invalid("key.after_index", "%d is below -1", key.GetAfterIndex())
	}
	r.Client, r.First, r.After = &client, key.GetSequence(), raft.Index(key.GetAfterIndex())
	return r, nil
}

func clientOf(id []byte, field string) (idempotency.Client, error) {
	if len(id) != len(idempotency.Client{}) {
		return idempotency.Client{}, errdefs.Invalid(field, "has %d bytes, not %d", len(id), len(idempotency.Client{})).WithRemedy("use 16 random bytes")
	}
	return idempotency.Client(id), nil
}

func (s *Ledger) checkBodies(bodies [][]byte, channel int32, field string) error {
	switch {
	case len(bodies) == 0:
		return errdefs.Invalid(field, "is empty")
	case len(bodies) > s.limits.MaxBatchEntries:
		return errdefs.Invalid(field, "has %d entries, more than %d", len(bodies), s.limits.MaxBatchEntries).WithRemedy("send them in parts")
	case idempotency.Reserved(channel):
		return errdefs.Invalid("channel", "%#x is among those that the ledger uses itself (0x54444D00 to 0x54444DFF)", uint32(channel))
	}
	total := int64(0)
	for i, b := range bodies {
		total += int64(len(b))
		if len(b) > 0 && len(b) <= s.limits.MaxBody {
			continue
		}
		if len(bodies) > 1 {
			field = fmt.Sprintf("%s[%d]", field, i)
		}
		if len(b) == 0 {
			return errdefs.Invalid(field, "is empty; an entry has 1 byte at least")
		}
		return errdefs.Invalid(field, "has %d bytes, more than %d", len(b), s.limits.MaxBody)
	}
	if total > s.limits.MaxBatchBytes && len(bodies) > 1 {
		return errdefs.Invalid(field, "has %d bytes, more than %d", total, s.limits.MaxBatchBytes).WithRemedy("send them in parts")
	}
	return nil
}

// GetBounds implements LedgerService.
func (s *Ledger) GetBounds(ctx context.Context, req *ledgerv1.GetBoundsRequest) (*ledgerv1.GetBoundsResponse, error) {
	committed, err := s.readable(ctx, req.GetConsistency())
	if err != nil {
		return nil, s.fail(err)
	}
	b := &ledgerv1.GetBoundsResponse{
		FirstIndex: int64(s.log.First()), CommittedIndex: int64(committed), Window: int64(s.appends.Window()),
		MaxBodySize: int64(s.limits.MaxBody), MaxBatchEntries: int32(s.limits.MaxBatchEntries),
		MaxBatchSize: s.limits.MaxBatchBytes, AppendTimeout: durationpb.New(s.limits.AppendTimeout),
		Generation: s.generation(), GroupId: s.groupID(),
	}
	if r := s.reads.Soft().Record; r.At.Index > 0 {
		b.MembersIndex, b.Members = int64(r.At.Index), peer.EncodeMembers(r)
	}
	return b, nil
}

// readable returns up to where a read may look.
func (s *Ledger) readable(ctx context.Context, c ledgerv1.Consistency) (raft.Index, error) {
	if s.reads.Soft().Removed {
		return raft.NoIndex, errRemoved
	}
	switch c {
	case ledgerv1.Consistency_CONSISTENCY_LOCAL:
		return raft.Index(s.committed()), nil
	case ledgerv1.Consistency_CONSISTENCY_UNSPECIFIED, ledgerv1.Consistency_CONSISTENCY_LINEARIZABLE:
		index, err := s.reads.Read(ctx)
		return max(index, raft.Index(s.committed())), err
	default:
		return raft.NoIndex, errdefs.Invalid("consistency", "%d is unknown", int32(c))
	}
}
