package rpc

import (
	"cmp"
	"context"
	"math"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/storage/internal/derived/keyindex"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// GetByKey implements MessageService.
func (s *MessageServer) GetByKey(
	ctx context.Context, req *storagev1.GetByKeyRequest,
) (*storagev1.GetByKeyResponse, error) {
	limits, err := s.getOf(req.GetTopic(), 0, 0, "", req.GetMaxMessages(), req.GetMaxBytes())
	if err != nil {
		return nil, err
	}
	q, err := queryOf(req)
	if err != nil {
		return nil, err
	}
	who := authz.From(ctx)
	room, err := awaitRoom(ctx, who)
	if err != nil {
		return nil, err
	}
	found, more, err := s.store.GetByKey(ctx, &store.KeyGet{
		Query: q, MaxMessages: limits.MaxMessages, MaxBytes: min(limits.MaxBytes, room), MaxFirstBytes: limits.MaxFirstBytes,
	})
	if err == nil {
		err = checkRecords(who, rights.Sub|rights.Get, q.Topic, found...)
	}
	if err != nil {
		return nil, err
	}
	countRead(who, found...)
	resp := &storagev1.GetByKeyResponse{}
	if req.GetRaw() {
		for i := range found {
			resp.Records = append(resp.Records, found[i].Bytes)
		}
	} else {
		resp.Messages = storedOf(found)
	}
	if more {
		resp.NextBeforeOffset = found[len(found)-1].Offset
	}
	return resp, nil
}

// queryOf checks a search. Bounds are filled in where the caller left them 0.
func queryOf(req *storagev1.GetByKeyRequest) (keyindex.Query, error) {
	q := keyindex.Query{
		Topic: req.GetTopic(), Key: req.GetKey(), Unique: req.GetUnique(), From: req.GetFromTimestamp(),
		To: cmp.Or(req.GetToTimestamp(), math.MaxInt64), Before: cmp.Or(req.GetBeforeOffset(), math.MaxInt64),
	}
	switch {
	case q.Key == "":
		return q, errdefs.Invalid("key", "is empty")
	case len(q.Key) > math.MaxInt16:
		return q, errdefs.Invalid("key", "has %d bytes; all properties of a message have %d at most",
			len(q.Key), math.MaxInt16)
	case q.From < 0:
		return q, errdefs.Invalid("from_timestamp", "%d is negative", q.From)
	case q.To < q.From:
		return q, errdefs.Invalid("to_timestamp", "%d is before from_timestamp, %d", q.To, q.From)
	case q.Before < 0:
		return q, errdefs.Invalid("before_offset", "%d is negative", q.Before)
	}
	return q, nil
}
