package offset

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/groupmeta"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
)

const (
	lossCheckInterval = 2 * time.Second
	// idleCheckInterval is the shortest time between two looks at the idle groups, and between their summaries.
	idleCheckInterval = time.Minute
	lossCheckTimeout  = 30 * time.Second
)

// lossWatch knows how far the losses have been looked at.
type lossWatch struct {
	seenForUsed, seenForIdle int64 // the first offset of the log at the last look
	idleCheckedAt            time.Time
	loggedIdleTotal          int64
}

// WatchRetentionLosses looks at the groups after retention has removed messages, so that their losses are logged
// without a call or a scrape. It returns nil when ctx ends.
func (s *Service) WatchRetentionLosses(ctx context.Context, log *slog.Logger) error {
	for w := new(lossWatch); backoff.Sleep(ctx, lossCheckInterval); {
		if s.queues == nil || !s.knowsActivities() {
			continue
		}
		if state, err := s.queues.LogState(ctx); err == nil {
			s.checkLosses(ctx, w, state.FirstOffset, log)
		}
	}
	return nil
}

// checkLosses has the coordinator count and log the losses of the groups in use, and logs the losses of idle groups.
func (s *Service) checkLosses(ctx context.Context, w *lossWatch, firstOffset int64, log *slog.Logger) {
	withIdle := firstOffset != w.seenForIdle && time.Since(w.idleCheckedAt) >= idleCheckInterval
	if firstOffset == w.seenForUsed && !withIdle {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lossCheckTimeout)
	defer cancel()
	lite := s.newLiteRowBuilder("", true)
	uncounted := lite.computeAllLags(ctx)
	var idle groupmeta.LossSummary
	chosen := func(group string) bool { return withIdle || s.rankOf(group) >= groupmeta.RankInUse }
	err := s.newBacklogRows(storageclient.NewBoundsCache(s.queues), lite).sumByTopic(ctx, chosen, func(l topicLag) {
		if l.rank < groupmeta.RankInUse {
			idle.Add(l.group, l.topic, l.messageCounts[removedCount])
		}
	})
	if cmp.Or(err, uncounted) != nil { // The next look tries again.
		return
	}
	if w.seenForUsed = firstOffset; !withIdle {
		return
	}
	if idle.Total > w.loggedIdleTotal {
		log.Warn("retention has removed messages before idle groups finished them", idle.Attrs()...)
	}
	w.seenForIdle, w.idleCheckedAt, w.loggedIdleTotal = firstOffset, time.Now(), idle.Total
}
