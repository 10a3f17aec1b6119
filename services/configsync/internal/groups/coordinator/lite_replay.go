package coordinator

import (
	"context"
	"math"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
)

func isAboutLiteTopic(x *configsyncv1.Settlement) bool {
	r, _ := receipt.Parse(x.GetHandle()) // a malformed handle has no topic
	return table.IsLiteTopic(r.Topic)
}

// acknowledgesLite reports whether a report finishes a message of a lite topic. After a crash the snapshot often lacks
// the whole subscription of such a message.
func acknowledgesLite(x *configsyncv1.Settlement) bool {
	return x.GetOutcome() == configsyncv1.Outcome_OUTCOME_ACKNOWLEDGED && isAboutLiteTopic(x)
}

// reportsBeforeExpiry returns the indexes of the reports that may be about an earlier life of a lite topic. As reports
// about lost deliveries, they would finish the present life's messages at their offsets. Such a report is about a
// message that lies before the last obeyed expiry in the log, and before the first message of the present life.
func (s *session) reportsBeforeExpiry(ctx context.Context, all []*configsyncv1.Settlement) map[int]bool {
	applied := s.appliedExpiries()
	if applied == 0 {
		return nil
	}
	lastExpiry := min(s.logOffsetFrom(ctx, liteexpiry.Topic, applied-1), s.o.StorageRole().Readable)
	outlived, firsts := map[int]bool{}, map[string]int64{}
	for i, x := range all {
		r, _ := receipt.Parse(x.GetHandle())
		if !table.IsLiteTopic(r.Topic) || r.Position >= lastExpiry {
			continue
		}
		if _, known := firsts[r.Topic]; !known {
			firsts[r.Topic] = s.logOffsetFrom(ctx, r.Topic, 0)
		}
		outlived[i] = r.Position < firsts[r.Topic]
	}
	return outlived
}

// logOffsetFrom returns where in the log the first message is that a topic's only queue has from an offset on. It is
// beyond all positions if the storage shows none: a report that is doubted needlessly only has a message repeated.
func (s *session) logOffsetFrom(ctx context.Context, topic string, offset int64) int64 {
	for {
		resp, err := s.o.Storage.Get(ctx, &storagev1.GetRequest{Topic: topic, QueueOffset: offset, MaxMessages: 1})
		switch {
		case len(resp.GetMessages()) > 0:
			return resp.GetMessages()[0].GetOffset()
		case err != nil || resp.GetMinQueueOffset() <= offset:
			return math.MaxInt64
		}
		offset = resp.GetMinQueueOffset()
	}
}
