package lane

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// Read is a call of Get, GetMany or a Lookup that has come on a lane. Only the goroutine of its handler uses it.
type Read struct {
	// Request is the request of that method.
	Request proto.Message
	// WantsRecords says that the answer to a raw Get is given by AddRecord, and not in the reply's field.
	WantsRecords bool
	// Added is how many bytes of properties the proxy will add to each of these records.
	Added int

	lane     *conn
	deadline time.Time
	buffers  []*[]byte
	head     []byte // It is the beginning of the answer's frame.
	filled   int    // It counts the bytes of the last buffer that the added records take.
}

// Buffer returns memory for records, which is used again after Answer.
func (r *Read) Buffer(size int) []byte {
	b := mem.DefaultBufferPool().Get(size)
	r.buffers = append(r.buffers, b)
	return *b
}

// lastBuffer has the records of a Get. An earlier buffer is left from a try that retention has overtaken.
func (r *Read) lastBuffer() []byte { return *r.buffers[len(r.buffers)-1] }

// AddRecord adds the next record of the last Buffer to the answer. Its room includes the gap behind it.
func (r *Read) AddRecord(size, room int) {
	clear(r.lastBuffer()[r.filled+size : r.filled+room]) // The gap has the bytes of the buffer's earlier use.
	r.head = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(r.head, uint32(size)), uint32(room))
	r.filled += room
}

// RecordBytes returns the size of the records that the read holds in memory.
func (r *Read) RecordBytes() (size int) {
	for _, b := range r.buffers {
		size += len(*b)
	}
	return size
}

// Answer sends the reply, or else the error. It waits for a slow proxy until the read's deadline.
func (r *Read) Answer(reply proto.Message, err error) {
	var records []byte
	if err != nil {
		r.head, reply = append(r.head[:0], answerFailed), status.Convert(grpcx.ToStatus(err)).Proto()
	} else if r.filled > 0 {
		binary.BigEndian.PutUint16(r.head[1:], uint16(sizeTable(r.head[1+countSize:]).count()))
		records = r.lastBuffer()[:r.filled]
	}
	if r.lane.netConn.SetWriteDeadline(r.deadline) != nil || r.lane.sendMessage(r.head, reply, records) != nil {
		r.lane.close()
	}
	for _, b := range r.buffers {
		mem.DefaultBufferPool().Put(b)
	}
	clear(r.buffers)
}

// ServeReads carries out a call of OpenReadLane. It calls handle for one read at a time, which must call Answer once.
func (s *Server) ServeReads(
	stream storagev1.LaneService_OpenReadLaneServer, handle func(context.Context, *Read),
) error {
	ctx := tracing.Untraced(stream.Context())
	g := s.grant(ctx)
	defer s.revoke(g)
	defer context.AfterFunc(ctx, func() { s.revoke(g) })()
	if err := stream.Send(&storagev1.OpenReadLaneResponse{LaneTicket: g.ticket[:], TakesLookups: true}); err != nil {
		return err
	}
	select {
	case <-g.used:
	case <-ctx.Done():
		return nil
	}
	for r := new(Read); ; {
		if err := r.serveNext(ctx, g.lane, handle); errors.Is(err, errMalformed) {
			return err
		} else if err != nil {
			return nil // The proxy has closed the lane, and repeats an unanswered read by gRPC.
		}
	}
}

func (r *Read) serveNext(ctx context.Context, lane *conn, handle func(context.Context, *Read)) error {
	frame, err := lane.receive(maxReadFrame)
	if err != nil {
		return err
	}
	head, request, err := decodeRead(frame)
	if err != nil {
		return err
	}
	*r = Read{
		Request: request, WantsRecords: head.kind == kindGetRecords, Added: head.added,
		lane: lane, deadline: time.Now().Add(head.timeout), buffers: r.buffers[:0], head: append(r.head[:0], answerOK, 0, 0),
	}
	ctx, cancel := context.WithDeadline(ctx, r.deadline)
	defer cancel()
	handle(ctx, r)
	return nil
}
