package lane

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// A lane carries one read at a time. So its caller needs no other goroutine, and a slow read holds up no other.

const (
	// maxReadLanes bounds the lanes for reads at one storage. Further reads go by gRPC.
	maxReadLanes = 32
	// busyWithin is how soon a second read must find no idle lane for one to be opened.
	busyWithin = time.Second
	// idleTime is after what a lane that no read has used is closed; it may take twice as long.
	idleTime = 10 * time.Second
	// defaultTimeout bounds a read whose context has no deadline.
	defaultTimeout = 10 * time.Second
)

// Placement is an option of a raw Get. If a lane carries that read, the kernel puts the records where they are needed.
type Placement struct {
	grpc.EmptyCallOption
	// Added leaves room after each record, so that record.AppendPatched can add so many bytes to it where it lies.
	Added int
	// Fits reports whether a buffer may take so many records with so many bytes. A buffer takes at least one record.
	// If Fits is nil, all records share one buffer.
	Fits func(count, bytes int) bool
	// Buffer returns the next buffer. The call may still end by gRPC, and its records then lie elsewhere.
	Buffer func(size int) []byte
}

// readLanes are the lanes for the reads at one storage.
type readLanes struct {
	mu       sync.Mutex
	idle     []*readLane // The last one was used most recently, so its TCP window is the widest.
	count    int         // It counts all open lanes.
	opening  bool
	lastMiss time.Time // It is when a read last found no idle lane.
	retryAt  time.Time
	pause    backoff.Backoff
}

type readLane struct {
	*conn
	end  context.CancelFunc // It ends the lane's stream, and so the lane.
	used bool               // A read has taken it since the last look at its idle time. readLanes.mu guards it.

	takesLookups bool
}

// Invoke implements grpc.ClientConnInterface.
func (s *storage) Invoke(ctx context.Context, method string, request, reply any, opts ...grpc.CallOption) error {
	head, placement := headOf(method, opts)
	in, _ := request.(proto.Message)
	out, _ := reply.(proto.Message)
	if head.kind != 0 && ctx.Err() == nil && !trace.SpanContextFromContext(ctx).IsSampled() &&
		readHeadSize+proto.Size(in) <= maxReadFrame {
		if lane := s.takeReadLane(head.kind); lane != nil {
			refusal, failure := lane.read(ctx, head, in, out, placement, s.dialer.MaxMessage)
			if failure == nil {
				s.reads.putBack(lane)
				return refusal
			}
			lane.end()
			proto.Reset(out) // A read changes nothing, so gRPC can repeat it, or else say what is wrong.
		}
	}
	return s.ClientConnInterface.Invoke(ctx, method, request, reply, opts...)
}

// headOf returns a head without a kind for a call that no lane carries.
func headOf(method string, opts []grpc.CallOption) (readHead, *Placement) {
	switch method {
	case storagev1.MessageService_GetMany_FullMethodName:
		return readHead{kind: kindGetMany}, nil
	case storagev1.MessageService_Get_FullMethodName:
		for _, o := range opts {
			if _, ok := o.(grpcx.OnHeader); ok { // The caller limits only the time until the answer begins.
				return readHead{}, nil
			}
			if p, ok := o.(*Placement); ok && p.Added <= maxAdded {
				return readHead{kind: kindGetRecords, added: p.Added}, p
			}
		}
		return readHead{kind: kindGet}, nil
	}
	return readHead{kind: lookupKind(method, opts)}, nil
}

// read returns the storage's refusal of a read, or the failure after which the lane cannot be used.
func (l *readLane) read(
	ctx context.Context, head readHead, request, reply proto.Message, p *Placement, maxBytes int,
) (refusal, failure error) {
	deadline, bounded := ctx.Deadline()
	if !bounded {
		var cancel context.CancelFunc
		deadline = time.Now().Add(defaultTimeout)
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	head.timeout = time.Until(deadline)
	keep := context.AfterFunc(ctx, l.close)
	defer func() {
		if l.releaseFrame(); !keep() {
			failure = ctx.Err()
		}
	}()
	if err := l.sendMessage(head.appendTo(make([]byte, 0, readHeadSize)), request, nil); err != nil {
		return nil, err
	}
	frame, err := l.receive(maxBytes)
	if err != nil {
		return nil, err
	}
	table, refusal, err := decodeAnswer(frame, head, maxBytes, reply)
	if resp, ok := reply.(*storagev1.GetResponse); ok && err == nil && table.count() > 0 {
		resp.Records, err = l.receiveRecords(table, p)
	}
	return refusal, err
}

// receiveRecords reads the records that follow an answer into the buffers of a Placement.
func (c *conn) receiveRecords(table sizeTable, p *Placement) ([][]byte, error) {
	records, buffers := make([][]byte, 0, table.count()), make([][]byte, 0, 32)
	for from := 0; from < table.count(); from = len(records) {
		to, bytes, room := from+1, table.size(from), table.room(from)
		for ; to < table.count() && (p.Fits == nil || p.Fits(to+1-from, bytes+table.size(to))); to++ {
			bytes, room = bytes+table.size(to), room+table.room(to)
		}
		free := p.Buffer(room)[:room]
		buffers = append(buffers, free)
		for i := from; i < to; i++ {
			records, free = append(records, free[:table.size(i):table.size(i)]), free[table.room(i):]
		}
	}
	return records, c.fill(buffers...)
}

// takeReadLane returns nil if no lane is idle. It then has one opened for later reads, if reads are frequent.
func (s *storage) takeReadLane(kind readKind) *readLane {
	r := &s.reads
	r.mu.Lock()
	defer r.mu.Unlock()
	if last := len(r.idle) - 1; last >= 0 {
		lane := r.idle[last]
		if kind >= kindFirstLookup && !lane.takesLookups {
			return nil
		}
		r.idle, lane.used = slices.Delete(r.idle, last, last+1), true
		return lane
	}
	now := time.Now()
	if now.Sub(r.lastMiss) < busyWithin && !r.opening && r.count < maxReadLanes && !now.Before(r.retryAt) {
		r.opening = true
		go s.runReadLane(r.count == 0)
	}
	r.lastMiss = now
	return nil
}

func (r *readLanes) putBack(lane *readLane) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !lane.closed.Load() {
		r.idle = append(r.idle, lane)
	}
}

// runReadLane opens a lane, and keeps it until its stream ends, which closing the gRPC connection does too.
// Only the first lane needs a quick round trip, because further ones are wanted just when the proxy is busy.
func (s *storage) runReadLane(isFirst bool) {
	ctx, cancel := context.WithCancel(tracing.Untraced(context.Background()))
	defer cancel()
	if isFirst && !s.isNear(ctx) {
		s.reads.finishOpening(nil, errNotNear)
		return
	}
	stream, lane, err := s.openReadLane(ctx, cancel)
	if s.reads.finishOpening(lane, err); err != nil {
		return
	}
	go func() {
		_, _ = stream.Recv() // The next read asks gRPC what is wrong.
		cancel()
	}()
	for backoff.Sleep(ctx, idleTime) {
		if s.reads.dropIfUnused(lane) {
			break
		}
	}
	lane.close()
	s.reads.forget(lane)
}

func (s *storage) openReadLane(
	ctx context.Context, cancel context.CancelFunc,
) (storagev1.LaneService_OpenReadLaneClient, *readLane, error) {
	tooSlow := time.AfterFunc(openingTimeout, cancel)
	service := storagev1.NewLaneServiceClient(s.ClientConnInterface)
	stream, err := service.OpenReadLane(ctx, &storagev1.OpenReadLaneRequest{})
	var granted *storagev1.OpenReadLaneResponse
	if err == nil {
		granted, err = stream.Recv()
	}
	if tooSlow.Stop(); err != nil || len(granted.GetLaneTicket()) != ticketSize {
		return nil, nil, errors.Join(errNoGreeting, err)
	}
	opened, err := s.open(ctx, granted.GetLaneTicket())
	return stream, &readLane{conn: opened, end: cancel, takesLookups: granted.GetTakesLookups()}, err
}

func (r *readLanes) finishOpening(lane *readLane, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.opening = false; err != nil {
		r.retryAt = time.Now().Add(r.pause.Next())
		return
	}
	r.pause.Reset()
	r.idle, r.count = append(r.idle, lane), r.count+1
}

// dropIfUnused takes a lane from the idle ones if no read has used it since the last call, and reports that.
func (r *readLanes) dropIfUnused(lane *readLane) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	at := slices.Index(r.idle, lane)
	if lane.used || at < 0 {
		lane.used = false
		return false
	}
	r.idle = slices.Delete(r.idle, at, at+1)
	return true
}

// forget removes a lane that is closed.
func (r *readLanes) forget(lane *readLane) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.idle, r.count = slices.DeleteFunc(r.idle, func(other *readLane) bool { return other == lane }), r.count-1
}
