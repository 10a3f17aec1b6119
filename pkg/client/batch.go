package client

import (
	"context"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/packedbatch"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/turn"
)

// PutBatch stores messages of one topic and queue, all or none, side by side in one log file. One result a
// message, in order. A message that the master knows as a repeat keeps its place.
//
// A batch may have as many messages as one of RocketMQ: 190,650 with the default maxMessageSize. More than 4,096 must
// have the same BornHost and ReconsumeTimes, and need a master that is newer than release 4.
func (p *Producer) PutBatch(ctx context.Context, ms []*Message) ([]*Result, error) {
	if len(ms) == 0 {
		return nil, errdefs.Invalid("messages", "is empty")
	}
	ctx, span := p.c.spans.Start(ctx, ms[0].GetTopic(), len(ms))
	b := batch{p: p, messages: ms, began: time.Now()}
	err := b.prepare(ctx)
	if err == nil {
		err = p.do(ctx, nil, b.try)
	}
	if err != nil {
		endPutSpan(span, b.messages[0], nil, err)
		return nil, err
	}
	endPutSpan(span, b.messages[0], b.results[0], nil)
	return b.results, nil
}

// batch is one call of PutBatch.
type batch struct {
	p        *Producer
	messages []*Message
	packed   *storagev1.PackedMessages // nil: the messages go as a list, which every release takes
	began    time.Time
	results  []*Result
}

// prepare gives the batch the form in which it goes out. The messages of a large one get their UNIQ_KEY and their
// trace from the storage, as the request has no room for these.
func (b *batch) prepare(ctx context.Context) (err error) {
	if len(b.messages) <= packedbatch.MaxUnpacked {
		b.messages = slices.Clone(b.messages)
		for i, m := range b.messages {
			b.messages[i] = b.p.prepare(ctx, m)
		}
		return nil
	}
	if b.packed, err = packedbatch.Pack(b.messages); err != nil || !b.p.o.Resend {
		return err
	}
	if b.packed.GetCommon().GetPutId() == 0 {
		b.packed.Common.PutId = new(record.NewPutID())
	}
	for i, id := range b.packed.GetPutIds() {
		if id == 0 {
			b.packed.PutIds[i] = record.NewPutID()
		}
	}
	return nil
}

// take keeps the results of an answer.
func (b *batch) take(resp *storagev1.PutBatchResponse) error {
	if b.results = resp.GetResults(); len(b.results) != len(b.messages) {
		return errdefs.Newf(errdefs.Unknown, "", "%d results for %d messages", len(b.results), len(b.messages))
	}
	return nil
}

// try is a call. A list that is too large for a request is packed, and sent again.
func (b *batch) try(ctx context.Context, n *nodes.Node, maybe bool, opts ...grpc.CallOption) (Status, error) {
	opts = append(opts, grpc.MaxCallRecvMsgSize(math.MaxInt32)) // the size of the answer follows from the request
	req := b.request(ctx, maybe)
	resp, err := n.Msg.PutBatch(ctx, req, opts...)
	if b.packed == nil && errdefs.ReasonOf(err) == grpcx.ReasonMessageTooLarge {
		if b.packed, _ = packedbatch.Pack(b.messages); b.packed != nil { // else the first error stands
			resp, err = n.Msg.PutBatch(ctx, b.request(ctx, maybe), opts...)
		}
	}
	if err == nil {
		err = b.take(resp)
	}
	if err != nil {
		return 0, err
	}
	return b.results[0].GetStatus(), nil
}

// request returns a new request for each try, as a storage in this process may still read an earlier one.
func (b *batch) request(ctx context.Context, maybe bool) *storagev1.PutBatchRequest {
	req := &storagev1.PutBatchRequest{Acks: b.p.o.Acks, Timeout: b.p.timeout(), EarlyHeader: turn.From(ctx) != nil}
	if b.packed != nil {
		req.Packed = proto.CloneOf(b.packed)
		req.Packed.Common = tryOf(b.packed.GetCommon(), b.began, maybe)
		return req
	}
	req.Messages = make([]*Message, len(b.messages))
	for i, m := range b.messages {
		req.Messages[i] = tryOf(m, b.began, maybe)
	}
	return req
}
