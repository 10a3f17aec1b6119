package kubernetes

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// The topics that the programs of clients.Steady send to, with their types, and the consumer groups.
var (
	topics         = map[string]string{"normal": "NORMAL", "fifo": "FIFO", "tx": "TRANSACTION"}
	consumerGroups = []judge.ConsumerGroup{
		{Name: "push", Topic: "normal"},
		{Name: "simple", Topic: "normal"},
		{Name: "fifo", Topic: "fifo", Ordered: true},
		{Name: "tx", Topic: "tx"},
	}
)

// sendInterval is the time between two sends of a client to a topic.
const sendInterval = 200 * time.Millisecond

// startClients starts the programs. Each sends to all topics and is a member of all consumer groups.
func (s *story) startClients(ctx context.Context, programs map[string][]string) {
	for name, program := range programs {
		c := s.load.Start(ctx, name, program, s.endpoint, consumerGroups...)
		s.load.Feed(ctx, c, sendInterval, slices.Sorted(maps.Keys(topics))...)
	}
}

// audit waits until the clients send, and all that was confirmed until then is consumed.
func (s *story) audit(ctx context.Context, step string, began time.Time) {
	s.load.AwaitSends(ctx, patience, len(s.load.Clients)*len(topics))
	sends := judge.Total(s.load.Producers(began, time.Now()))
	missed := judge.Texts(s.load.Audit(ctx, patience, consumerGroups...), judge.Skipped)
	s.None(step+": messages missed", missed)
	s.Note("  sends", "%d confirmed, %d failed, longest pause %.1f s", sends.Done, sends.Failed, sends.Pause.Seconds())
	must.Hold(len(missed) == 0, "messages are missing after %v", patience)
}
