package rpc

import (
	"context"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/packedbatch"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// PutBatch implements MessageService.
func (s *MessageServer) PutBatch(
	ctx context.Context, req *storagev1.PutBatchRequest,
) (_ *storagev1.PutBatchResponse, err error) {
	var p store.Pending
	began := time.Now()
	defer func() { s.traceLate(ctx, storagev1.MessageService_PutBatch_FullMethodName, began, &p, err) }()
	w, err := waitOf(req.Acks, req.GetTimeout())
	if err != nil {
		return nil, err
	}
	var ms []store.Message
	if req.GetPacked() == nil {
		ms, err = s.listedMessages(ctx, req.GetMessages())
	} else if err = s.admitPacked(ctx, req); err == nil {
		defer s.unpacking.Release(packedbatch.Weight(len(req.GetPacked().GetBodySizes())))
		ms, err = s.packedMessages(ctx, req.GetPacked())
	}
	if err != nil {
		return nil, err
	}
	if req.GetEarlyHeader() {
		w.Early = earlyHeader{ctx}
	}
	if p, err = s.store.BeginBatch(ctx, ms, w); err == nil {
		_, err = s.store.Finish(ctx, &p)
	}
	if err != nil {
		return nil, err
	}
	resp := &storagev1.PutBatchResponse{Results: resultsOf(p.Batch)}
	linkTrace(ctx, len(p.Batch) == 1, resp.Results...)
	return resp, nil
}

func (s *MessageServer) listedMessages(ctx context.Context, list []*storagev1.Message) (_ []store.Message, err error) {
	if len(list) > packedbatch.MaxUnpacked {
		return nil, errdefs.Invalid("messages", "%d messages, the list has 1 to %d", len(list), packedbatch.MaxUnpacked).
			WithRemedy("send a larger batch in the field packed")
	}
	if err := s.admitPuts(ctx, list...); err != nil {
		return nil, err
	}
	ms, from := make([]store.Message, len(list)), callerOf(ctx)
	for i, m := range list {
		if ms[i], err = messageOf(from, "messages", m); err != nil {
			return nil, withMessage(err, i)
		}
	}
	return ms, nil
}

// admitPacked waits for the caller's quota, and then for room in s.unpacking, which the caller releases.
func (s *MessageServer) admitPacked(ctx context.Context, req *storagev1.PutBatchRequest) error {
	n := len(req.GetPacked().GetBodySizes())
	if len(req.GetMessages()) > 0 {
		return errdefs.Invalid("packed", "is set together with messages")
	}
	if n > s.MaxBatch {
		return errdefs.Invalid("messages", "%d messages, a batch has 1 to %d", n, s.MaxBatch)
	}
	if who := authz.From(ctx); who.HasQuota() {
		if err := who.Send(ctx, n, len(req.GetPacked().GetData())); err != nil {
			return err
		}
	}
	return s.unpacking.Acquire(ctx, packedbatch.Weight(n))
}

func (s *MessageServer) packedMessages(ctx context.Context, p *storagev1.PackedMessages) ([]store.Message, error) {
	ms, who, from := make([]store.Message, len(p.GetBodySizes())), authz.From(ctx), callerOf(ctx)
	return ms, packedbatch.Each(p, func(i int, m *storagev1.Message) (err error) {
		if err := checkPut(who, s.store, m); err != nil {
			return err
		}
		if ms[i], err = messageOf(from, "messages", m); err != nil {
			return withMessage(err, i)
		}
		return nil
	})
}

func isBatch(m *storagev1.Message) bool { return m.GetBatch() != nil }

// roomOf returns how much of a stream's room puts take: one place for each message, also within a batch.
func roomOf(ps []store.Pending) (n int64) {
	for i := range ps {
		n += int64(max(len(ps[i].Batch), 1))
	}
	return n
}

// batchOf returns the batch for which a message of a stream stands.
func (r *putReader) batchOf(of *storagev1.Message) (_ []store.Message, err error) {
	list := of.GetBatch().GetMessages()
	if len(list) == 0 || len(list) > packedbatch.MaxUnpacked || list[0].GetTopic() != of.GetTopic() {
		return nil, errdefs.Invalid("messages.batch", "must have 1 to %d messages of the topic %.255q",
			packedbatch.MaxUnpacked, of.GetTopic())
	}
	ms := make([]store.Message, len(list))
	for i, m := range list {
		if err = checkPut(r.who, r.store, m); err == nil {
			ms[i], err = messageOf(r.from, "messages.batch.messages", m)
		}
		if err != nil {
			return nil, withMessage(err, i)
		}
	}
	return ms, nil
}
