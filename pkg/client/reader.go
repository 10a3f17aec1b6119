package client

import (
	"context"
	"errors"
	"io"
	"strconv"
	"sync"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/internal/attempt"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// Reader reads messages from a broker group. It uses the first address that answers, whether that node is the master or
// a slave, and stays with that node until it fails. When Get or Tail reads old messages, the master can redirect it to
// a slave among the client's addresses. All methods may be called concurrently.
type Reader struct {
	c       *Client
	detours *nodes.Detours

	mu sync.Mutex
	// now is the index in Options.Addresses of the node that reads go to. mu guards it.
	now int
}

// Reader returns a new Reader that uses the client's connections. It does not need to be closed.
func (c *Client) Reader() *Reader {
	return &Reader{c: c, detours: nodes.NewDetours(c.nodes)}
}

// GetRequest names the queue and the queue offset that Reader.Get reads from. The generated type documents the defaults
// of its fields.
type GetRequest = storagev1.GetRequest

// GetResponse holds the messages that Reader.Get has read, and the queue offset at which to continue.
type GetResponse = storagev1.GetResponse

// Get reads messages from one queue, starting at req.QueueOffset. It does not wait for new messages.
func (r *Reader) Get(ctx context.Context, req *GetRequest) (resp *GetResponse, err error) {
	ctx, cancel := r.c.bounded(ctx)
	defer cancel()
	if resp = r.detours.FromSlave(ctx, r.detours.Remembered(req), req); resp != nil {
		return resp, nil
	}
	err = r.each(ctx, func(ctx context.Context, n *nodes.Node) (err error) {
		resp, err = n.Msg.Get(ctx, req)
		return err
	})
	r.detours.Remember(req, resp)
	return resp, err
}

// GetByOffset reads the message whose record starts at the given byte offset of the commit log.
func (r *Reader) GetByOffset(ctx context.Context, offset int64) (m *StoredMessage, err error) {
	err = r.each(ctx, func(ctx context.Context, n *nodes.Node) error {
		resp, err := n.Msg.GetByOffset(ctx, &storagev1.GetByOffsetRequest{Offset: offset})
		m = resp.GetMessage()
		return err
	})
	return m, err
}

// DeliveryState says what has become of a delayed or transactional message, such as that it was recalled.
type DeliveryState = storagev1.DeliveryState

// DeliveryState returns the state of the delayed or half message whose record starts at the given byte offset of the
// commit log. It returns 0 for any other record, and for a message that has ended so long ago that the node has
// forgotten how. It also returns when a delayed message is due; that time is zero for any other record.
func (r *Reader) DeliveryState(ctx context.Context, offset int64) (state DeliveryState, due time.Time, err error) {
	err = r.each(ctx, func(ctx context.Context, n *nodes.Node) error {
		resp, err := n.Msg.GetByOffset(ctx, &storagev1.GetByOffsetRequest{Offset: offset, WithDeliveryState: true})
		if state = resp.GetDeliveryState(); resp.GetDeliveryTimestamp() > 0 {
			due = time.UnixMilli(resp.GetDeliveryTimestamp())
		}
		return err
	})
	return state, due, err
}

// GetByKeyRequest says what Reader.GetByKey searches for. Topic and Key are required.
type GetByKeyRequest = storagev1.GetByKeyRequest

// GetByKeyResponse holds the messages that Reader.GetByKey has found, and the offset at which to continue the search.
type GetByKeyResponse = storagev1.GetByKeyResponse

// GetByKey finds the messages of a topic that have a given key or message id, newest first. It skips a node that is
// still building its key index. If all nodes are still building theirs, the error has the class Unavailable, and the
// call can be repeated later.
func (r *Reader) GetByKey(ctx context.Context, req *GetByKeyRequest) (resp *GetByKeyResponse, err error) {
	err = r.each(ctx, func(ctx context.Context, n *nodes.Node) (err error) {
		resp, err = n.Msg.GetByKey(ctx, req)
		return err
	})
	return resp, err
}

// Queues lists the queues of a topic, each with its first and its next queue offset. If topic is empty, it lists the
// queues of all topics except lite topics (see SetLiteTopic).
func (r *Reader) Queues(ctx context.Context, topic string) (qs []*Queue, err error) {
	err = r.each(ctx, func(ctx context.Context, n *nodes.Node) (err error) {
		qs, err = n.Queues(ctx, topic)
		return err
	})
	return qs, err
}

// SearchOffset returns the queue offset of the first message that was stored at or after storeTime, which is in
// milliseconds since 1970. If there is no such message, it returns the offset that the queue's next message will get.
func (r *Reader) SearchOffset(ctx context.Context, topic string, queueID int32, storeTime int64) (offset int64, err error) {
	err = r.each(ctx, func(ctx context.Context, n *nodes.Node) error {
		resp, err := n.Msg.SearchOffset(ctx, &storagev1.SearchOffsetRequest{Topic: topic, QueueId: queueID, StoreTimestamp: storeTime})
		offset = resp.GetQueueOffset()
		return err
	})
	return offset, err
}

// each calls f with one node after the other, until f succeeds or fails with an error that another node would return
// too. If no node is usable, each returns the errors of all nodes.
func (r *Reader) each(ctx context.Context, f func(context.Context, *nodes.Node) error) error {
	ctx, cancel := r.c.bounded(ctx)
	defer cancel()
	var all error
	for range r.c.nodes.Addresses() {
		n, err := r.node()
		if err != nil {
			return err
		}
		if err = nodes.Explain(f(ctx, n), n.Addr); !elsewhere(err) {
			if n.LeftBehind() {
				r.turn(n)
			}
			return err
		}
		all = nodes.Join(all, err)
		r.turn(n)
	}
	return all
}

// elsewhere reports whether a read that has failed with err may succeed at another node.
func elsewhere(err error) bool {
	return err != nil && (errdefs.ClassOf(err) == errdefs.Unavailable || errors.Is(err, ErrStalled) || nodes.IsWrongService(err))
}

func (r *Reader) node() (*nodes.Node, error) {
	r.mu.Lock()
	addr := r.c.nodes.Addresses()[r.now]
	r.mu.Unlock()
	return r.c.nodes.Get(addr)
}

// turn moves the reader from the node from to the next address, unless a concurrent call has moved it already.
func (r *Reader) turn(from *nodes.Node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.c.nodes.Addresses()[r.now] == from.Addr {
		r.now = (r.now + 1) % len(r.c.nodes.Addresses())
	}
}

// TailOptions say which queue Reader.Tail follows, and where it starts.
type TailOptions struct {
	// Topic and QueueID name the queue.
	Topic   string
	QueueID int32
	// From is the queue offset of the first message to read.
	From int64
	// Filter selects messages by their tag. It is a list of tags joined by `||`. An empty filter or `*` selects all
	// messages.
	Filter string
	// WithDeleted also reads the messages from before the topic's last deletion, which are otherwise passed over.
	WithDeleted bool
	// OnRetry is called when the stream has broken, with the error and the pause before Tail opens the next stream. It
	// may be nil.
	OnRetry func(err error, pause time.Duration)
	// OnSkip is called when retention has removed the next messages from every node that answers. Tail then skips the
	// queue offsets [from, to) and continues. If OnSkip is nil, Tail returns an error instead.
	OnSkip func(from, to int64)
}

// Tail calls f with each message of a queue, starting at o.From, and then waits for new messages. If the stream breaks,
// Tail opens a new one at the next address, and continues after the last message that f has received.
//
// Tail returns only in these cases:
//   - f returns an error, or ctx ends. Tail returns that error.
//   - The client is closed.
//   - A node refuses the request because it is invalid or not permitted, or a message is larger than
//     Options.MaxMessage.
//   - The offset is outside of the queue, and OnSkip does not apply. At the start, Tail returns as soon as one node
//     says so. Later, it returns only if all addresses say so in a row, because a single slave may merely be lagging.
//   - None of the addresses can be reached at the start. Once any node has accepted a stream, Tail retries without a
//     time limit, even if no message has come yet.
func (r *Reader) Tail(ctx context.Context, o TailOptions, f func(*StoredMessage) error) error {
	t := &tail{r: r, o: o, f: f, next: o.From}
	var first error // of all addresses, while none has answered
	for try := 0; ; try++ {
		n, err := r.node()
		if err != nil {
			return err
		}
		progress, err := t.follow(ctx, n)
		switch {
		case t.fErr != nil:
			return t.fErr
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil: // follow has finished reading from a slave.
			try = 0
			continue
		case progress:
			try = 0
		}
		if errdefs.ReasonOf(err) == ErrTooLarge.Reason {
			if t.most == 1 && !progress {
				return ErrTooLarge.Wrap(err).With("topic", o.Topic).With("queue_id", o.QueueID).With("queue_offset", t.next)
			}
			// The answer may have been too large only because it held several messages, so ask for one at a time.
			t.most = 1
			continue
		}
		r.turn(n)
		if t.skips(err) {
			continue
		}
		if !t.connected {
			first = nodes.Join(first, err)
			if !elsewhere(err) || try+1 >= len(r.c.nodes.Addresses()) {
				return first
			}
			continue
		}
		if !t.mends(err) {
			return err
		}
		pause := nodes.Backoff(try)
		if o.OnRetry != nil {
			o.OnRetry(err, pause)
		}
		if !backoff.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

// tail holds the state of one call of Tail across its streams.
type tail struct {
	r *Reader
	o TailOptions
	f func(*StoredMessage) error
	// fErr is the error that f has returned. It ends the call.
	fErr error
	// next is the queue offset of the next message for f.
	next int64
	// most limits the number of messages in one answer. If it is 0, the storage chooses.
	most int32
	// connected is true once any node has accepted a stream.
	connected bool
	// outside counts the addresses in a row that have answered OutOfRange, or at which no storage listens.
	outside int

	// missing is the queue offset of a message that retention has removed from one node, and that the tail now looks
	// for on the other nodes.
	missing int64
	// asked counts the addresses that were asked for that message. It is 0 while no search is in progress.
	asked int
	// lowest is the lowest queue offset that any of these nodes still has.
	lowest int64
}

// skips handles the case that retention has removed the next message from a node. It reports whether Tail should ask
// the next address at once. Nodes remove their files at different times, so the tail skips messages only after it has
// asked all addresses. It then continues at the lowest offset that any node still has.
func (t *tail) skips(err error) bool {
	if t.missing != t.next {
		t.asked = 0
	}
	first := int64(0)
	if e := errdefs.As(err); e != nil && e.Class == errdefs.OutOfRange && t.o.OnSkip != nil {
		// If the error does not name the queue's first offset, first stays 0 and no search begins.
		first, _ = strconv.ParseInt(e.Meta["min"], 10, 64)
	}
	switch {
	case first > t.next && (t.asked == 0 || first < t.lowest):
		t.missing, t.lowest, t.connected = t.next, first, true
	case t.asked == 0:
		return false
	}
	t.asked++
	if t.asked >= len(t.r.c.nodes.Addresses()) {
		t.o.OnSkip(t.next, t.lowest)
		t.next = t.lowest
	}
	return true
}

// mends reports whether it is worth opening a new stream after one has broken with err. A slave that lags behind the
// previous node answers OutOfRange, so that error is final only when all addresses have returned it in a row.
func (t *tail) mends(err error) bool {
	if errdefs.ClassOf(err) == errdefs.OutOfRange || nodes.IsWrongService(err) {
		t.outside++
		return t.outside < len(t.r.c.nodes.Addresses())
	}
	t.outside = 0
	return elsewhere(err) || !attempt.Answered(err) && !attempt.Refused(err)
}

// follow reads one stream from the node n until the stream ends or f fails. If the node redirects the reader to a
// slave, follow closes the stream, reads from that slave, and then returns a nil error. progress reports whether f has
// received a message.
func (t *tail) follow(ctx context.Context, n *nodes.Node) (progress bool, err error) {
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := n.Msg.GetStream(call, &storagev1.GetStreamRequest{
		Topic: t.o.Topic, QueueId: t.o.QueueID, QueueOffset: t.next, TagFilter: t.o.Filter, MaxMessages: t.most,
		WithDeleted: t.o.WithDeleted,
	})
	if err != nil {
		return false, nodes.Explain(err, n.Addr)
	}
	for {
		resp, err := stream.Recv()
		// A stream on an idle queue delivers nothing, so even a later error counts as proof that the node accepted it.
		// The exceptions are an offset outside of the queue, and an address at which no storage listens.
		said := grpcx.FromStatus(err)
		t.connected = t.connected || errdefs.ClassOf(said) != errdefs.OutOfRange && !nodes.IsWrongService(said)
		if errors.Is(err, io.EOF) {
			return progress, errdefs.New(errdefs.Unavailable, "STREAM_ENDED", "the storage ended the stream").With("address", n.Addr)
		}
		if err != nil {
			return progress, nodes.Explain(err, n.Addr)
		}
		progress = t.hand(resp.GetMessages(), resp.GetNextQueueOffset()) || progress
		if t.fErr != nil {
			return progress, nil
		}
		if d, ok := t.r.detours.Choose(resp.GetSlaveHints(), t.next); ok && progress {
			cancel()
			t.takeDetour(ctx, d)
			return true, nil
		}
	}
}

// hand passes the messages of one answer to f, until f fails, and advances t.next. It reports whether f has received a
// message.
func (t *tail) hand(ms []*StoredMessage, next int64) (progress bool) {
	for _, m := range ms {
		if m.GetQueueOffset() < t.next {
			continue // The tail is already past this message.
		}
		t.next, progress = m.GetQueueOffset()+1, true
		if t.fErr = t.f(m); t.fErr != nil {
			return true
		}
	}
	t.next = max(t.next, next)
	return progress
}

// detourBatch is the number of messages that Tail requests from a slave in one call.
const detourBatch = 256

// takeDetour reads from the slave that the master has recommended, until the recommendation ends, the slave returns
// nothing new, or f fails.
func (t *tail) takeDetour(ctx context.Context, d nodes.Detour) {
	for t.fErr == nil {
		req := &GetRequest{
			Topic: t.o.Topic, QueueId: t.o.QueueID, QueueOffset: t.next, TagFilter: t.o.Filter, MaxMessages: t.most,
			WithDeleted: t.o.WithDeleted,
		}
		if t.most == 0 {
			req.MaxMessages = detourBatch
		}
		resp := t.r.detours.FromSlave(ctx, d, req)
		if resp == nil {
			return
		}
		t.hand(resp.GetMessages(), resp.GetNextQueueOffset())
	}
}
