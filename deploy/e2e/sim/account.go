package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

const (
	// drainBound has room for several checks of a transaction, and for all attempts of a message.
	drainBound = 3 * time.Minute
	// After that, a slow consumer may go on with its backlog, as long as it never pauses for drainPause.
	drainPause    = 30 * time.Second
	drainInterval = 5 * time.Second
	checksumBytes = 1 << 20
)

// account waits until the consumers have caught up, and then judges the history by what the logs have.
func (r *run) account(ctx context.Context) {
	r.log("run", "the producers stop")
	status, unlock := r.cluster.Status(ctx), r.now.lock() // the last step may have been a promotion
	r.observe(status, time.Now())
	unlock()
	for began := time.Now(); ; {
		r.keepLiteGroup(ctx)
		time.Sleep(drainInterval)
		stored, err := r.readLogs(ctx)
		r.seeLogs()
		open := []judge.Finding{judge.Findingf(judge.CallFails, "read the logs: %v", err)}
		if err == nil {
			open = slices.Concat(r.history.Missing(stored), r.lags(ctx), r.differingLogs(ctx), r.differingTables(ctx),
				r.missingEvents(ctx))
		}
		if len(open) == 0 && r.world.Archive {
			open = r.archivesBehind(ctx)
		}
		if len(open) == 0 || time.Since(began) > drainBound && time.Since(r.history.LastFirstSuccess()) > drainPause {
			r.report(slices.Concat(open, r.history.Wrong(stored), r.history.LackedByRestores())...)
			return
		}
	}
}

// readLogs reads the applications' topics and dead letters. The transcripts add what retention has removed.
func (r *run) readLogs(ctx context.Context) (judge.Stored, error) {
	stored := judge.Stored{Copies: map[string][]string{}, Dead: map[string]bool{}}
	readable := map[string][]entry{} // by broker group
	for _, b := range r.cluster.Brokers() {
		var err error
		if readable[b.Name], err = r.readStreams(ctx, b); err != nil {
			return stored, err
		}
	}
	if r.world.Retention.Removes() {
		if err := r.addRemoved(ctx, &stored, readable); err != nil {
			return stored, err
		}
	}
	for _, g := range r.world.Groups {
		for _, e := range readable[g.Name] {
			e.addTo(stored, g.Name)
			if !e.dead() {
				delete(stored.Removed, e.id)
			}
		}
	}
	return stored, nil
}

// topicQueue is a queue of a broker group.
type topicQueue struct {
	topic string
	id    int32
}

// readStreams returns the messages and dead letters of a broker group. No node serves a queue that its topic no longer
// has, so such messages are taken from the master's log. They must have been consumed like all others.
func (r *run) readStreams(ctx context.Context, b *admin.Broker) (all []entry, _ error) {
	removed := map[topicQueue]bool{}
	for _, s := range apps.Streams() {
		for _, topic := range []string{s.Topic, rocketmq.DeadLetterPrefix + s.Topic} {
			unserved, err := readServedQueues(ctx, b, topic, func(e entry) { all = append(all, e) })
			if err != nil {
				return nil, fmt.Errorf("%s in %s: %w", topic, b.Name, err)
			}
			for _, id := range unserved {
				removed[topicQueue{topic, id}] = true
			}
		}
	}
	if len(removed) == 0 {
		return all, nil
	}
	if err := r.transcribeLogs(ctx); err != nil {
		return nil, err
	}
	isRemoved := func(e entry) bool { return removed[topicQueue{e.topic, e.queue}] }
	all = slices.DeleteFunc(all, isRemoved) // A queue may have gone while it was read.
	for _, e := range r.transcripts[b.Name].entries {
		if isRemoved(e) {
			all = append(all, e)
		}
	}
	return all, nil
}

// readTopic reads a topic that keeps its queues.
func readTopic(ctx context.Context, b *admin.Broker, topic string, found func(entry)) error {
	unserved, err := readServedQueues(ctx, b, topic, found)
	if err == nil && len(unserved) > 0 {
		return fmt.Errorf("the queues %v are not served", unserved)
	}
	return err
}

func readServedQueues(ctx context.Context, b *admin.Broker, topic string, found func(entry)) (
	unserved []int32, _ error,
) {
	storages, err := b.Storage()
	if err != nil {
		return nil, err
	}
	reader := storages.Reader()
	queues, err := reader.Queues(ctx, topic)
	if err != nil {
		return nil, err
	}
	for _, q := range queues {
		for id, next := q.GetQueueId(), client.Oldest(q); next < q.GetMaxQueueOffset(); {
			resp, err := reader.Get(ctx, &client.GetRequest{Topic: topic, QueueId: id, QueueOffset: next, WithDeleted: true})
			if errdefs.ClassOf(err) == errdefs.InvalidArgument {
				unserved = append(unserved, id)
				break
			}
			if err != nil {
				return nil, err
			}
			if resp.GetNextQueueOffset() <= next {
				return nil, fmt.Errorf("queue %d answers %v at %d", id, resp.GetStatus(), next)
			}
			for _, m := range resp.GetMessages() {
				found(entry{id: apps.IDOf(m.GetMessage().GetBody()), topic: topic, queue: id, offset: m.GetOffset()})
			}
			next = resp.GetNextQueueOffset()
		}
	}
	return unserved, nil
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
	for _, g := range r.world.Groups {
		sums, err := r.checksums(ctx, g)
		if err != nil {
			return append(all, judge.Findingf(judge.CallFails, "ask %s for its checksums: %v", g.Name, err))
		}
		if slices.Min(sums) != slices.Max(sums) {
			all = append(all, judge.Findingf(judge.LogsDiffer, "the nodes of %s have %q", g.Name, sums))
		}
	}
	return all
}

// checksums returns the range and the checksums of each node's log. With retention the ranges begin where all nodes
// have the log, as each node removes files by itself.
func (r *run) checksums(ctx context.Context, g *world.Group) (all []string, _ error) {
	var nodes []*client.Admin
	var firsts, ends []int64
	for _, m := range g.Replicas() {
		if m == r.lost {
			continue
		}
		node, status, err := r.statusOf(ctx, m)
		if err != nil {
			return nil, err
		}
		marks := status.GetWatermarks()
		nodes = append(nodes, node)
		firsts, ends = append(firsts, marks.GetFirstOffset()), append(ends, marks.GetWrittenOffset())
	}
	for i, node := range nodes {
		from := firsts[i]
		if r.world.Retention.Removes() {
			from = slices.Max(firsts)
		}
		sums, err := node.Checksum(ctx, from, ends[i], checksumBytes)
		if err != nil {
			return nil, err
		}
		all = append(all, fmt.Sprintf("%d to %d: %x", from, ends[i], sums.GetChecksums()))
	}
	return all, nil
}

func (r *run) statusOf(ctx context.Context, m *world.Machine) (*client.Admin, *client.NodeStatus, error) {
	node, err := r.adminOf(m)
	if err != nil {
		return nil, nil, err
	}
	status, err := node.Status(ctx)
	return node, status, err
}
