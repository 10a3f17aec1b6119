package classic

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/pkg/client/config"
)

const (
	// brokerStatsTime bounds the work on brokerConsumeStats, for which mqadmin waits 50 s.
	brokerStatsTime = 30 * time.Second
	// parallelGroups bounds the consumer groups that it looks at side by side.
	parallelGroups = 8
)

// groupStats is the part of one consumer group in the answer to brokerConsumeStats.
type groupStats struct {
	text          []byte
	lag, inFlight int64
}

// brokerConsumeStats is consumeStats for all consumer groups of a broker group.
func (s *Server) brokerConsumeStats(ctx context.Context, r *Request) (Answer, error) {
	b := r.Broker()
	if r.Err != nil {
		return Answer{}, r.Err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), brokerStatsTime)
	defer cancel()
	go func() { // a stopping proxy closes the connection, and must not wait for the answer
		select {
		case <-r.conn.closed:
			cancel()
		case <-ctx.Done():
		}
	}()
	byGroup, err := b.lagsByGroup(ctx, r.Fields["isOrder"] == "true")
	if err != nil {
		return Answer{}, err
	}
	all := make([]groupStats, len(byGroup))
	var work errgroup.Group
	work.SetLimit(parallelGroups)
	for i, group := range slices.Sorted(maps.Keys(byGroup)) {
		work.Go(func() (err error) {
			all[i], err = r.groupStats(ctx, b, group, byGroup[group])
			return err
		})
	}
	if err := work.Wait(); err != nil {
		return Answer{}, err
	}
	var texts [][]byte
	var total groupStats
	for _, g := range all {
		texts, total.lag, total.inFlight = append(texts, g.text), total.lag+g.lag, total.inFlight+g.inFlight
	}
	address, _ := json.Marshal(r.conn.address(b)) // a string
	return Answer{Body: fmt.Appendf(nil,
		`{"brokerAddr":%s,"consumeStatsList":[%s],"totalDiff":%d,"totalInflightDiff":%d}`,
		address, bytes.Join(texts, []byte(",")), total.lag, total.inFlight)}, nil
}

// lagsByGroup returns the lag of all consumer groups in the topics that they have not dropped.
func (b *Broker) lagsByGroup(ctx context.Context, onlyOrdered bool) (map[string]topicLags, error) {
	byGroup, ordered := map[string]topicLags{}, map[string]bool{}
	if onlyOrdered {
		if err := b.Tables().Topics().List(ctx, "", func(t *config.Topic) error {
			ordered[t.GetName()] = t.GetOrder()
			return nil
		}); err != nil {
			return nil, err
		}
	}
	err := b.Tables().Offsets().LagOfAllQueues(ctx, "", "", func(lag *config.Lag) error {
		group, topic := lag.GetGroup(), lag.GetTopic()
		if lag.GetUnsubscribed() || onlyOrdered && !ordered[topic] {
			return nil
		}
		if byGroup[group] == nil {
			byGroup[group] = topicLags{}
		}
		byGroup[group][topic] = append(byGroup[group][topic], lag)
		return nil
	})
	return byGroup, err
}

// groupStats describes a group as RocketMQ does, with one ConsumeStats for each topic.
func (r *Request) groupStats(ctx context.Context, b *Broker, group string, lags topicLags) (g groupStats, _ error) {
	rows, err := r.progressAt(ctx, b, group, lags, b.s.trailsOnce(ctx, group))
	if err != nil {
		return g, err
	}
	byTopic := map[string][]queueProgress{}
	for _, row := range rows {
		byTopic[row.queue.Topic] = append(byTopic[row.queue.Topic], row)
		g.lag, g.inFlight = g.lag+row.End-row.Consumed, g.inFlight+row.Pulled-row.Consumed
	}
	var bodies [][]byte
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		tps, err := meanRate(ctx, []*Broker{b}, readMessages, topic, group)
		if err != nil {
			return g, err
		}
		bodies = append(bodies, statsBody(byTopic[topic], tps))
	}
	name, _ := json.Marshal(group) // a string
	g.text = fmt.Appendf(nil, "{%s:[%s]}", name, bytes.Join(bodies, []byte(",")))
	return g, nil
}
