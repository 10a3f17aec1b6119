package node

import (
	"context"
	"time"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/network"
)

// Consumer reads, leases and settles the messages of one broker group. Each call goes to the node that serves just
// then: as a Go call if that node runs in this process, else over gRPC. All methods may be called concurrently.
type Consumer interface {
	// Read returns records from a position that a coordinator has checked. It fails with coordinator.ErrOtherLog where
	// the position may mean other messages. The request states MaxMessages and MaxBytes. Records of a backlog may have
	// been read ahead, but only by a call with the same pointer by; so pass a new one after each check.
	Read(ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Room) (Records, error)
	// ReadTogether is Read for a pull that a new message has woken beside others. Equal requests of different groups may
	// get the same response, which their callers must not change.
	ReadTogether(ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Room) (Records, error)
	// Scan is Read for a caller that may go on at another offset than the answer names. Nothing is read ahead for it.
	Scan(ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Room) (Records, error)
	// Receive leases the next messages to a member of a group. The batch is empty when the wait is over.
	Receive(ctx context.Context, req coordinator.Request) (*coordinator.Batch, error)
	// Ack finishes leased messages, and returns an error or nil for each handle.
	Ack(ctx context.Context, group, topic string, handles ...string) []error
	// ChangeInvisible makes a leased message visible again after a time.
	ChangeInvisible(ctx context.Context, group, topic, handle string, d time.Duration) error
	// DeadLetter moves a leased message to the dead letters of its group.
	DeadLetter(ctx context.Context, group, topic, handle string) error
}

// NewConsumer returns the Consumer of a client, whose Options.InProcess should be Coordinators(n).
func NewConsumer(n *network.Network, c *coordinator.Client) Consumer {
	return consumer{c, n, new(readAhead), new(jointReads)}
}

// consumer leaves the search for nodes, the detours and the retries to its client.
type consumer struct {
	*coordinator.Client
	network *network.Network
	ahead   *readAhead
	joint   *jointReads
}

// Room is what a reader wants left free in the buffer of its records, bytes.
type Room struct {
	// Front lies before the first record.
	Front int
	// Added lets record.AppendPatched add so many bytes of properties to each record where it lies.
	Added int
}

// Records is the result of a read. Its records are checked copies. A storage of release 2 sends messages instead.
type Records struct {
	*storagev1.GetResponse
	// Buffer has all records, with their Room. The caller may return it to gRPC's pool. It is nil if the records lie
	// elsewhere, as after a single read over gRPC, or belong to several callers.
	Buffer *[]byte
}

// Read implements Consumer.
func (c consumer) Read(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Room,
) (Records, error) {
	req.Raw = true
	return c.ahead.read(ctx, by, req, room, func(req *storagev1.GetRequest, opts ...grpc.CallOption) (Records, error) {
		return c.fetch(ctx, by, req, room, opts...)
	})
}

// Scan implements Consumer.
func (c consumer) Scan(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Room,
) (Records, error) {
	req.Raw = true
	return c.fetch(ctx, by, req, room)
}

// fetch reads at the storage that serves just now.
func (c consumer) fetch(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Room, opts ...grpc.CallOption,
) (Records, error) {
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
		return Records{}, err
	}
	return Records{resp, buffer}, nil
}
