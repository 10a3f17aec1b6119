package clienttest

import (
	"cmp"
	"context"
	"math"
	"slices"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// GetByKey implements MessageService, two messages an answer at most.
func (s *Storage) GetByKey(_ context.Context, req *storagev1.GetByKeyRequest) (*storagev1.GetByKeyResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var found []*storagev1.StoredMessage
	for _, list := range s.lists {
		for _, m := range list {
			if matches(req, m) {
				found = append(found, m)
			}
		}
	}
	slices.SortFunc(found, func(a, b *storagev1.StoredMessage) int { return cmp.Compare(b.GetOffset(), a.GetOffset()) })
	most := 2
	if req.GetMaxMessages() == 1 {
		most = 1
	}
	if len(found) > most {
		return &storagev1.GetByKeyResponse{Messages: found[:most], NextBeforeOffset: found[most-1].GetOffset()}, nil
	}
	return &storagev1.GetByKeyResponse{Messages: found}, nil
}

func matches(req *storagev1.GetByKeyRequest, stored *storagev1.StoredMessage) bool {
	m, key, at := stored.GetMessage(), req.GetKey(), stored.GetStoreTimestamp()
	return m.GetTopic() == req.GetTopic() && stored.GetOffset() < cmp.Or(req.GetBeforeOffset(), math.MaxInt64) &&
		at >= req.GetFromTimestamp() && at <= cmp.Or(req.GetToTimestamp(), math.MaxInt64) &&
		(m.GetProperties()[record.PropertyUniqueKey] == key || !req.GetUnique() && slices.Contains(m.GetKeys(), key))
}
