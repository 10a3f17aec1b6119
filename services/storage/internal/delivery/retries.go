package delivery

import (
	"context"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// Retries are the messages that classic consumers of a group have failed on, and that wait for their delay level.
type Retries struct {
	Group              string
	Messages           int64
	Oldest             store.Head // zero if its record cannot be read
	OldestDue, NextDue int64      // ms since 1970
}

// Retries lists the waiting retries of one consumer group, or of all for "". It reads one record per group and level.
func (s *Service) Retries(ctx context.Context, group string) (all []Retries, _ error) {
	var levels []waiting.GroupRetries
	if err := s.feed.Read(ctx, func() (err error) {
		levels, err = s.index.Table().GroupRetries(group)
		return err
	}); err != nil {
		return nil, err
	}
	for _, l := range levels {
		if len(all) == 0 || all[len(all)-1].Group != l.Group {
			all = append(all, Retries{Group: l.Group, OldestDue: l.Due, NextDue: l.Due})
		}
		r := &all[len(all)-1]
		r.Messages, r.NextDue = r.Messages+l.Messages, min(r.NextDue, l.Due)
		// A damaged record is counted all the same; its delivery reports it.
		head, _ := s.store.Head(rocketmq.TopicSchedule, int32(l.First.Queue-waiting.Levels), l.First.QueueOffset, nil)
		if at := head.StoreTimestamp; at > 0 && (r.Oldest.StoreTimestamp == 0 || at < r.Oldest.StoreTimestamp) {
			r.Oldest, r.OldestDue = head, l.Due
		}
	}
	return all, nil
}
