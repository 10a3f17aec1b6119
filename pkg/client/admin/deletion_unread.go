package admin

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// This file describes the unread messages that a deletion would give up. Each function returns a sentence, which is
// empty if there are none. With an error, the sentence has what could be counted.

// retryScansAtOnce bounds the consumer groups whose retries are counted at the same time.
const retryScansAtOnce = 16

// UnreadInTopic describes the messages of a topic that consumer groups have not finished, including its retry topics.
// If no consumer group reads the topic, all its messages count.
func (c *Cluster) UnreadInTopic(ctx context.Context, topic string) (string, error) {
	owed, err := c.owedByReader(ctx, LagFilter{Topic: topic, forGuard: true})
	if len(owed) == 0 {
		size, sizeErr := c.TopicSize(ctx, topic)
		if err != nil || size.Messages == 0 { // A broker group that has not answered may know a reader.
			return "", cmp.Or(err, sizeErr)
		}
		return fmt.Sprintf("the topic %s has %s that no consumer group has read", topic,
			human.Plural(int(size.Messages), "message")), sizeErr
	}
	unread := map[string]int64{}
	var mu sync.Mutex // guards unread
	var scans errgroup.Group
	scans.SetLimit(retryScansAtOnce)
	for r, messages := range owed {
		scans.Go(func() error {
			_, group := r.split()
			retryTopic := rocketmq.RetryPrefix + group + "_" + topic
			retries, err := c.owedByReader(ctx, LagFilter{Group: group, Topic: retryTopic})
			mu.Lock()
			defer mu.Unlock()
			if sum := messages + retries[readerOf(retryTopic, group)]; sum > 0 {
				unread[group] = sum
			}
			return err
		})
	}
	if err = cmp.Or(err, scans.Wait()); len(unread) == 0 {
		return "", err
	}
	return fmt.Sprintf("the topic %s has messages unread by %s", topic, describeUnread(c.caller, unread)), err
}

// UnreadOfGroup describes the messages that a consumer group has not finished.
func (c *Cluster) UnreadOfGroup(ctx context.Context, group string) (string, error) {
	owed, err := c.owedByReader(ctx, LagFilter{Group: group})
	unread := map[string]int64{}
	for r, messages := range owed {
		if topic, _ := r.split(); messages > 0 {
			unread[topic] = messages
		}
	}
	if len(unread) == 0 {
		return "", err
	}
	topics := describeCounts(unread, "other topic", func(topic string) bool { return c.caller.SeesIn(group, topic) })
	return fmt.Sprintf("the consumer group %s has unread messages in %s", group, topics), err
}

// UnreadOfIdleGroups describes the messages that the consumer groups have not finished which DeleteIdleGroups deletes.
func (c *Cluster) UnreadOfIdleGroups(ctx context.Context, f IdleFilter) (string, error) {
	idle := map[string]bool{}
	for after, more := "", true; more; more = after != "" {
		groups, next, err := c.IdleGroups(ctx, f, after)
		if err != nil {
			return "", err
		}
		for _, g := range groups {
			idle[g.Name] = c.caller.May(rights.Delete, rights.Group(g.Name))
		}
		after = next
	}
	owed, err := c.owedByReader(ctx, LagFilter{})
	unread := map[string]int64{}
	for r, messages := range owed {
		if topic, group := r.split(); idle[group] && messages > 0 && c.caller.SeesIn(group, topic) {
			unread[group] += messages
		}
	}
	if len(unread) == 0 {
		return "", err
	}
	return "messages are unread by " + describeUnread(c.caller, unread), err
}

// owedByReader counts the messages that each reader can still get, also for readers that the caller may not see.
func (c *Cluster) owedByReader(ctx context.Context, f LagFilter) (map[topicReader]int64, error) {
	s, owed := c.newLagScan(f), map[topicReader]int64{}
	for s.caller = nil; !s.ended; {
		for _, row := range s.next(ctx, lagBatch) {
			owed[readerOf(row.Value.GetTopic(), row.Value.GetGroup())] += owedMessages(row.Value)
		}
	}
	return owed, s.failureOf(s.chosen)
}
