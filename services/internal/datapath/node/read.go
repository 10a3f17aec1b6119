package node

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/network"
)

// ConsumeClient reads, leases and settles the messages of one broker group. Each call goes to the node that serves just
// then: as a Go call if that node runs in this process, else over gRPC. All methods may be called concurrently.
type ConsumeClient interface {
	// Read returns records from a position that a coordinator has checked. It fails with coordinator.ErrOtherLog where
	// the position may mean other messages. The request states MaxMessages and MaxBytes. Records of a backlog may have
	// been read ahead, but only by a call with the same pointer by; so pass a new one after each check.
	Read(ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Padding) (ReadResult, error)
	// ReadAtOnce is Read for a caller that must not wait. It returns false unless the records are in the memory of this
	// process, as they were read ahead or the storage is here.
	ReadAtOnce(ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Padding) (ReadResult, bool)
	// FollowQueueBounds reports the bounds of the queues until ctx ends, or an error that is no outage. It calls begin
	// for each storage that it tries.
	FollowQueueBounds(ctx context.Context, by *coordinator.Serving, begin func() QueueWatcher) error
	// ReadUnbuffered is Read without reading ahead, for a caller that may not go on where the answer ends.
	ReadUnbuffered(
		ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Padding,
	) (ReadResult, error)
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
	// Read is one try of ConsumeClient.Read.
	Read(ctx context.Context, req *storagev1.GetRequest, room Padding) (ReadResult, error)
	// ReadAtOnce is Read on the caller's goroutine. Its result has no response where Read would wait or fail.
	ReadAtOnce(ctx context.Context, req *storagev1.GetRequest, room Padding) ReadResult
	// FollowQueueBounds is one try of ConsumeClient.FollowQueueBounds.
	FollowQueueBounds(ctx context.Context, f QueueWatcher) error
}

// StorageFinder returns the function that finds the storages of a process, for coordinator.Options.InProcessStorage.
func StorageFinder(n *network.Network) func(addr string) coordinator.InProcessStorage {
	return func(addr string) coordinator.InProcessStorage { return storageAt(n, addr) }
}

// NewConsumeClient wraps a coordinator's client, whose options should have CoordinatorFinder and StorageFinder.
func NewConsumeClient(n *network.Network, c *coordinator.Client) ConsumeClient {
	return consumeClient{c, n, new(readAhead)}
}

// consumeClient leaves the search for nodes, the choice among them and the retries to its client.
type consumeClient struct {
	*coordinator.Client
	network   *network.Network
	readAhead *readAhead
}

// Padding is the number of bytes that a reader wants left free in the buffer of its records.
type Padding struct {
	// Front is the free space before the first record.
	Front int
	// PerRecord lets record.AppendPatched add so many bytes of properties to each record where it lies.
	PerRecord int
}

// ReadResult is the result of a read. Its records are checked copies. A storage of release 2 sends messages instead.
type ReadResult struct {
	*storagev1.GetResponse
	// Buffer has all records, with their padding. The caller may return it to gRPC's pool. It is nil if the records lie
	// elsewhere, as after a single read over gRPC.
	Buffer *[]byte
}

// RecordBytes returns the bytes of all records.
func (r *ReadResult) RecordBytes() (size int) {
	for _, raw := range r.GetRecords() {
		size += len(raw)
	}
	return size
}

// Allocate gives r a pooled buffer, and returns the part of it that takes size bytes of records.
func (r *ReadResult) Allocate(room Padding, size int) []byte {
	r.Buffer = mem.DefaultBufferPool().Get(room.Front + size)
	return (*r.Buffer)[room.Front:]
}

// ReadAtOnce implements ConsumeClient.
func (c consumeClient) ReadAtOnce(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Padding,
) (ReadResult, bool) {
	req.Raw = true
	got, ok := c.readAhead.readBuffered(by, req, room)
	if ok {
		return got, true
	}
	resp := c.PullAtOnce(by, req, func(addr string) *storagev1.GetResponse {
		if storage := storageAt(c.network, addr); storage != nil {
			got = storage.ReadAtOnce(ctx, req, room)
		}
		return got.GetResponse
	})
	return got, resp != nil
}

// Read implements ConsumeClient.
func (c consumeClient) Read(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Padding,
) (ReadResult, error) {
	req.Raw = true
	return c.readAhead.read(ctx, by, req, room,
		func(req *storagev1.GetRequest, opts ...grpc.CallOption) (ReadResult, error) {
			return c.fetch(ctx, by, req, room, opts...)
		})
}

// ReadUnbuffered implements ConsumeClient.
func (c consumeClient) ReadUnbuffered(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Padding,
) (ReadResult, error) {
	req.Raw = true
	return c.fetch(ctx, by, req, room)
}

// fetch reads at the storage that serves just now.
func (c consumeClient) fetch(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Padding, opts ...grpc.CallOption,
) (ReadResult, error) {
	var buffer *[]byte
	resp, err := c.PullWith(ctx, by, req, func(addr string) coordinator.InProcessRead {
		storage := storageAt(c.network, addr)
		if storage == nil {
			return nil
		}
		return func(ctx context.Context) (*storagev1.GetResponse, error) {
			got, err := storage.Read(ctx, req, room)
			buffer = got.Buffer
			return got.GetResponse, err
		}
	}, opts...)
	if err != nil {
		return ReadResult{}, err
	}
	return ReadResult{resp, buffer}, nil
}
