package coordinator

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/pkg/sleep"
	"github.com/tandemlog/tandem/services/configsync/internal/lineage"
	"github.com/tandemlog/tandem/services/configsync/internal/storage"
)

// askAgain is the pause between two questions whether a storage or a peer has caught up.
const askAgain = 10 * time.Millisecond

// restore starts the session from the newest snapshot, as far as that counts in the present log.
func (s *session) restore(ctx context.Context) error {
	if s.lineage = s.o.StorageRole().Lineage; s.lineage.Last().Epoch != s.epoch {
		return errChanging
	}
	from := s.newestOfAll(ctx)
	shared := s.lineage.Shared(from.epoch(), []lineage.List{from.lineage})
	for _, e := range s.lineage {
		s.issuers[e.Epoch] = issuer{s.keyOf(e), s.lineage.Shared(e.Epoch, nil)}
	}
	if from.data == nil {
		return nil
	}
	if _, listed := s.issuers[from.epoch()]; !listed { // the log has nothing of that epoch
		s.issuers[from.epoch()] = issuer{s.keyOf(from.lineage.Last()), shared}
	}
	all, err := decode(from.data, 1, time.Now().UnixMilli())
	if err != nil {
		s.file.unreadable(err)
	}
	if err := s.truncate(ctx, all, shared); err != nil {
		return err
	}
	s.began = time.Now() // the grace of restored leases counts from when acknowledgements are taken
	for _, x := range all[:min(len(all), maxCount)] {
		g, err := s.use(x.group)
		if err == nil {
			_, err = g.subscribe(x.topic, x.queues)
			g.mu.Unlock()
		}
		if err != nil {
			return err
		}
	}
	s.restored = from.version
	s.dirty.Store(true)
	return nil
}

// keyOf derives the key of receipts from an epoch's random id, which later masters know and a proxy's clients do not.
func (s *session) keyOf(e lineage.Entry) uint64 {
	return xxhash.Sum64(fmt.Appendln(nil, s.o.Cluster, s.o.BrokerName, e.Epoch, e.ID))
}

// truncate forgets the messages from an offset of the log on. It waits up to StartWait for those before it to become
// readable; what it forgets needlessly is delivered again.
func (s *session) truncate(ctx context.Context, all []saved, offset int64) error {
	if offset == math.MaxInt64 || len(all) == 0 {
		return nil
	}
	var ends storage.Ends
	end := func(x saved, q *queue) int64 { return ends.Max(q.source.Topic(x.group, x.topic), q.id) }
	exceeds := func(x saved) bool {
		return slices.ContainsFunc(x.queues, func(q *queue) bool { return q.Next() > end(x, q) })
	}
	for deadline := time.Now().Add(s.o.StartWait); ; {
		below, final, err := s.o.Storage.Below(ctx, offset)
		if err != nil {
			return err
		}
		if ends = below; final || !slices.ContainsFunc(all, exceeds) || !time.Now().Before(deadline) {
			break
		}
		if !sleep.For(ctx, askAgain) {
			return ctx.Err()
		}
	}
	for _, x := range all {
		for _, q := range x.queues {
			q.Truncate(end(x, q))
		}
	}
	return nil
}
