package consume

import (
	"context"
	"runtime/debug"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/services/internal/datapath/lane"
)

// IdleHeader marks a call to a coordinator that no consumer waits for. A slave does not become the acting master for
// it. The Go client knows this name too, and checks the leader less often for such a call.
const IdleHeader = "x-tandem-idle"

// Client reads, leases and settles the messages of one broker group. Each call goes to the node that serves just
// then: as a Go call if that node runs in this process, else by lane or gRPC. All methods may be called concurrently.
type Client interface {
	// Read returns records from a position that a coordinator has checked. It fails with coordinator.ErrOtherLog where
	// the position may mean other messages. The request states MaxMessages and MaxBytes. Records of a backlog may have
	// been read ahead, but only by a call with the same pointer by; so pass a new one after each check.
	Read(ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Padding) (ReadResult, error)
	// ReadAtOnce is Read for a caller that must not wait. It returns false unless the records are in the memory of this
	// process, as they were read ahead or pushed, or the storage is here.
	ReadAtOnce(ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Padding) (ReadResult, bool)
	// ExpectRead says that a pull waits at the end of a queue, with this filter of tags. While FollowQueueBounds runs, a
	// near storage then pushes the next records with the queue's bounds. It does not block.
	ExpectRead(topic string, queueID int32, tags string, offset int64)
	// FollowQueueBounds reports the bounds of the queues until ctx ends, or an error that is no outage. It calls begin
	// for each storage that it tries.
	FollowQueueBounds(ctx context.Context, by *coordinator.Serving, begin func() QueueWatcher) error
	// ReadUnbuffered is Read without reading ahead, for a caller that may not go on where the answer ends.
	ReadUnbuffered(
		ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Padding,
	) (ReadResult, error)
	// LookUp makes one of lane.Lookups with the rights of a node. remote calls that method of a storage in another
	// process. The request must never be changed afterwards, as a try that was given up may still read it.
	LookUp(ctx context.Context, by *coordinator.Serving, request proto.Message, remote RemoteLookup) (proto.Message, error)
	// Receive leases the next messages to a member of a group. The batch is empty when the wait is over.
	Receive(ctx context.Context, req coordinator.Request) (*coordinator.Batch, error)
	// Ack finishes leased messages, and returns an error or nil for each handle.
	Ack(ctx context.Context, group, topic string, handles ...string) []error
	// ChangeInvisible makes a leased message visible again after a time.
	ChangeInvisible(ctx context.Context, group, topic, handle string, d time.Duration) error
	// DeadLetter moves a leased message to the dead letters of its group.
	DeadLetter(ctx context.Context, group, topic, handle string) error
}

// InProcessReader has the reads that a storage offers to the proxy of its process.
type InProcessReader interface {
	coordinator.InProcessStorage
	// Read is one try of Client.Read.
	Read(ctx context.Context, req *storagev1.GetRequest, room Padding) (ReadResult, error)
	// ReadAtOnce is Read on the caller's goroutine. Its result has no response where Read would wait or fail.
	ReadAtOnce(ctx context.Context, req *storagev1.GetRequest, room Padding) ReadResult
	// LookUp is one try of Client.LookUp.
	LookUp(ctx context.Context, request proto.Message) (proto.Message, error)
	// FollowQueueBounds is one try of Client.FollowQueueBounds.
	FollowQueueBounds(ctx context.Context, f QueueWatcher) error
}

// storageAt returns the storage of a process that has the address, or nil.
func storageAt(n *network.Network, addr string) InProcessReader {
	s, _ := n.Nodes().At(addr).(InProcessReader)
	return s
}

// NewClient wraps a coordinator's client, whose options should have the finders of package inprocess.
func NewClient(n *network.Network, c *coordinator.Client) Client {
	return consumeClient{c, n, newReadAhead(debug.SetMemoryLimit(-1)), newPushedRecords()}
}

// consumeClient leaves the search for nodes, the choice among them and the retries to its client.
type consumeClient struct {
	*coordinator.Client
	network   *network.Network
	readAhead *readAhead
	pushed    *pushedRecords
}

// Padding is the number of bytes that a reader wants left free in the buffer of its records.
type Padding struct {
	// Front is the free space before the first record.
	Front int
	// PerRecord lets record.AppendPatched add so many bytes of properties to each record where it lies.
	PerRecord int
	// Fits is nil except in a read ahead, in which each later pull gets a buffer of its own. It reports whether one pull
	// takes so many records with so many bytes.
	Fits func(count, bytes int) bool
}

// ReadResult is the result of a read. Its records are checked copies.
type ReadResult struct {
	*storagev1.GetResponse
	// Buffer has all records, with their padding. The caller may return it to gRPC's pool. It is nil if the records lie
	// elsewhere, as after a read over gRPC.
	Buffer *[]byte
	// In a read ahead, Buffer has only the records of the first pull, and laterBuffers have the others.
	laterBuffers []*[]byte
}

// RecordBytes returns the bytes of all records.
func (r *ReadResult) RecordBytes() (size int) {
	for _, raw := range r.GetRecords() {
		size += len(raw)
	}
	return size
}

// Allocate gives r its next pooled buffer, and returns the part of it that takes size bytes of records.
func (r *ReadResult) Allocate(room Padding, size int) []byte {
	buffer := mem.DefaultBufferPool().Get(room.Front + size)
	if r.Buffer == nil {
		r.Buffer = buffer
	} else {
		r.laterBuffers = append(r.laterBuffers, buffer)
	}
	return (*buffer)[room.Front:]
}

// beginsBuffer reports whether the first of some records lies at the beginning of a buffer, which may be nil.
func beginsBuffer(records [][]byte, buffer *[]byte, room Padding) bool {
	return buffer != nil && len(*buffer) > room.Front && len(records) > 0 && len(records[0]) > 0 &&
		&records[0][0] == &(*buffer)[room.Front]
}

// ReadAtOnce implements Client.
func (c consumeClient) ReadAtOnce(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Padding,
) (ReadResult, bool) {
	req.Raw = true
	got, ok := c.readAhead.readBuffered(by, req, room)
	if ok || c.readAhead.expects(by, req) { // Read reads ahead for a pull that is expected.
		return got, ok
	}
	if got, ok := c.readPushed(by, req); ok {
		return got, true
	}
	resp := c.PullAtOnce(by, req, func(addr string) *storagev1.GetResponse {
		if storage := storageAt(c.network, addr); storage != nil {
			got = storage.ReadAtOnce(ctx, req, room)
		}
		return got.GetResponse
	})
	if resp != nil && len(req.GetFurtherGroups()) == 0 {
		c.readAhead.keepForNextPull(pullSeries{}, by, req, got)
	}
	return got, resp != nil
}

// ExpectRead implements Client.
func (c consumeClient) ExpectRead(topic string, queueID int32, tags string, offset int64) {
	c.pushed.expect(queueName{topic, queueID}, tags, offset, time.Now())
}

// readPushed answers a request from pushed records, if they are of the storage and the epoch that serve just now.
func (c consumeClient) readPushed(by *coordinator.Serving, req *storagev1.GetRequest) (ReadResult, bool) {
	if !c.pushed.open.Load() {
		return ReadResult{}, false
	}
	got := ReadResult{GetResponse: c.PullAtOnce(by, req, func(addr string) *storagev1.GetResponse {
		return c.pushed.read(addr, req, time.Now())
	})}
	if len(got.GetRecords()) > 0 {
		c.pushed.count(req, len(got.GetRecords()), got.RecordBytes())
	}
	return got, got.GetResponse != nil
}

// Read implements Client.
func (c consumeClient) Read(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Padding,
) (ReadResult, error) {
	req.Raw = true
	if !c.readAhead.expects(by, req) { // The storage has already counted what was read ahead.
		if got, ok := c.readPushed(by, req); ok {
			return got, nil
		}
	}
	return c.readAhead.read(ctx, by, req, room, func(req *storagev1.GetRequest, room Padding) (ReadResult, error) {
		return c.fetch(ctx, by, req, room)
	})
}

// ReadUnbuffered implements Client.
func (c consumeClient) ReadUnbuffered(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Padding,
) (ReadResult, error) {
	req.Raw = true
	if got, ok := c.readPushed(by, req); ok {
		return got, nil
	}
	return c.fetch(ctx, by, req, room)
}

// fetch reads at the storage that serves just now.
func (c consumeClient) fetch(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Padding,
) (ReadResult, error) {
	var got ReadResult
	onLane := &lane.Placement{
		Added: room.PerRecord, Fits: room.Fits, Buffer: func(size int) []byte { return got.Allocate(room, size) },
	}
	resp, err := c.Pull(ctx, by, req, func(addr string) coordinator.InProcessRead {
		got = ReadResult{} // An earlier try may have left buffers.
		storage := storageAt(c.network, addr)
		if storage == nil {
			return nil
		}
		return func(ctx context.Context) (_ *storagev1.GetResponse, err error) {
			got, err = storage.Read(ctx, req, room)
			return got.GetResponse, err
		}
	}, onLane)
	if err != nil {
		return ReadResult{}, err
	}
	if !beginsBuffer(resp.GetRecords(), got.Buffer, room) {
		return ReadResult{GetResponse: resp}, nil
	}
	got.GetResponse = resp
	return got, nil
}
