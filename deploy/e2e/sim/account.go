package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/judge"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

const (
	// drainBound has room for several checks of a transaction, and for all attempts of a message.
	drainBound    = 3 * time.Minute
	drainInterval = 5 * time.Second
	checksumBytes = 1 << 20
)

// account waits until the consumers have caught up, and then judges the history by what the logs have.
func (r *run) account(ctx context.Context) {
	r.log("run", "the producers stop")
	for began := time.Now(); ; {
		time.Sleep(drainInterval)
		stored, err := r.readLogs(ctx)
		open := []judge.Finding{judge.Findingf(judge.CallFails, "read the logs: %v", err)}
		if err == nil {
			open = slices.Concat(r.history.Missing(stored), r.lags(ctx), r.differingLogs(ctx))
		}
		if len(open) == 0 || time.Since(began) > drainBound {
			r.report(append(open, r.history.Wrong(stored)...)...)
			return
		}
	}
}

// readLogs reads the topics of the applications, and their dead letters.
func (r *run) readLogs(ctx context.Context) (judge.Stored, error) {
	stored := judge.Stored{Copies: map[string][]string{}, Dead: map[string]bool{}}
	for _, b := range r.cluster.Brokers() {
		for _, s := range apps.Streams() {
			err := readTopic(ctx, b, s.Topic, func(id string) { stored.Copies[id] = append(stored.Copies[id], b.Name) })
			if err == nil {
				err = readTopic(ctx, b, rocketmq.DeadLetterPrefix+s.Topic, func(id string) { stored.Dead[id] = true })
			}
			if err != nil {
				return stored, fmt.Errorf("%s in %s: %w", s.Topic, b.Name, err)
			}
		}
	}
	return stored, nil
}

func readTopic(ctx context.Context, b *admin.Broker, topic string, found func(id string)) error {
	storages, err := b.Storage()
	if err != nil {
		return err
	}
	reader := storages.Reader()
	queues, err := reader.Queues(ctx, topic)
	if err != nil {
		return err
	}
	for _, q := range queues {
		for next := q.GetMinQueueOffset(); next < q.GetMaxQueueOffset(); {
			resp, err := reader.Get(ctx, &client.GetRequest{Topic: topic, QueueId: q.GetQueueId(), QueueOffset: next})
			if err != nil {
				return err
			}
			if resp.GetNextQueueOffset() <= next {
				return fmt.Errorf("queue %d answers %v at %d", q.GetQueueId(), resp.GetStatus(), next)
			}
			for _, m := range resp.GetMessages() {
				found(apps.IDOf(m.GetMessage().GetBody()))
			}
			next = resp.GetNextQueueOffset()
		}
	}
	return nil
}

func (r *run) lags(ctx context.Context) (all []judge.Finding) {
	for _, s := range apps.Streams() {
		rows, err := r.cluster.Lag(ctx, s.Topic, "")
		if err != nil {
			all = append(all, judge.Findingf(judge.CallFails, "ask for the lag of %s: %v", s.Topic, err))
		}
		for _, row := range rows {
			if row.Value.GetLag() > 0 {
				all = append(all, judge.Findingf(judge.LagStays, "%s has %v", row.Broker, row.Value))
			}
		}
	}
	return all
}

func (r *run) differingLogs(ctx context.Context) (all []judge.Finding) {
	for _, b := range r.cluster.Brokers() {
		var sums []string
		for _, addr := range b.Storages {
			sum, err := checksums(ctx, b, addr)
			if err != nil {
				return append(all, judge.Findingf(judge.CallFails, "ask %s for its checksums: %v", addr, err))
			}
			sums = append(sums, sum)
		}
		if slices.Min(sums) != slices.Max(sums) {
			all = append(all, judge.Findingf(judge.LogsDiffer, "the nodes of %s have %q", b.Name, sums))
		}
	}
	return all
}

// checksums returns the range and the checksums of a node's log.
func checksums(ctx context.Context, b *admin.Broker, addr string) (string, error) {
	storages, err := b.Storage()
	if err != nil {
		return "", err
	}
	node, err := storages.Admin(addr)
	if err != nil {
		return "", err
	}
	status, err := node.Status(ctx)
	if err != nil {
		return "", err
	}
	from, to := status.GetWatermarks().GetFirstOffset(), status.GetWatermarks().GetWrittenOffset()
	sums, err := node.Checksum(ctx, from, to, checksumBytes)
	return fmt.Sprintf("%d to %d: %x", from, to, sums.GetChecksums()), err
}
