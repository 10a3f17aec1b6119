package app

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
)

func defaultSizes(c *Config) {
	c.MappedFileSizeCommitLog, c.MappedFileSizeConsumeQueue, c.MaxMessageSize = 64<<20, 6_000_000, record.DefaultMaxBody
}

func batchOf(topic string, count int, properties func(i int) []byte) (p produce.Put) {
	for i := range count {
		p.Messages = append(p.Messages, produce.Message{Topic: topic, Body: []byte("x"), Properties: properties(i)})
	}
	return p
}

func noProperties(int) []byte { return nil }

func TestTheLargestBatchOfRocketMQIsStored(t *testing.T) {
	withEachAppender(t, func(t *testing.T, start func(...*node) *appenderRig) {
		n := alone(t)
		if !testing.Short() {
			n.change(defaultSizes)
		}
		n.cfg.MappedFileSizeCommitLog = max(n.cfg.MappedFileSizeCommitLog, 2<<20)
		r, topic, most := start(n), strings.Repeat("t", 127), int(n.cfg.MaxMessageSize)/22
		p := batchOf(topic, most, noProperties)
		p.RetryPolicy = produce.RetryEvenIfUnknown
		for i, result := range r.mustAppend(p) {
			if result.GetQueueOffset() != int64(i) {
				t.Fatalf("message %d: %v", i, result)
			}
		}
		_, err := r.Append(t.Context(), new(batchOf(topic, most+1, noProperties)))
		if e := errdefs.As(err); e == nil || e.Field != "messages" || !strings.Contains(e.Msg, fmt.Sprint(most)) {
			t.Errorf("one message more: %v", err)
		}
	})
}

func TestABatchThatIsTooLargeAsAListIsStored(t *testing.T) {
	withEachAppender(t, func(t *testing.T, start func(...*node) *appenderRig) {
		const count = 4096
		p := batchOf(strings.Repeat("t", 127), count, noProperties)
		host := netip.MustParseAddrPort("[2001:db8:1111:2222:3333:4444:5555:6666]:50000")
		body := make([]byte, record.DefaultMaxBody/count-22)
		for i := range p.Messages {
			p.Messages[i].Body = body
			p.Messages[i].BornHost = host
		}
		p.RetryPolicy = produce.RetryEvenIfUnknown // with an id, and as a repeat, each message takes most
		p.EnsurePutID()
		p.RecordOutcome(nil, client.ErrOutcomeUnknown)
		start(alone(t, defaultSizes)).mustAppend(p)
	})
}

func TestALargeBatchIsStoredOnceInAWindow(t *testing.T) {
	t.Parallel()
	n := alone(t, func(c *Config) { c.MappedFileSizeCommitLog = 2 << 20 })
	withWindow(t, n)
	r := appenderTo(t, n)
	id := func(i int) []byte { return record.AppendProperty(nil, "UNIQ_KEY", fmt.Sprint(i)) }
	firsts := r.mustAppend(batchOf(laterTopic, 4500, id))
	results := r.mustAppend(batchOf(laterTopic, 5000, id))
	wantRepeat(t, firsts[4499], results[4499])
	if got := wantStored(t, results[4500]); got.GetQueueOffset() != 4500 {
		t.Errorf("the first new message gets %v", got)
	}
}

func TestABatchOfAProxyDoesNotWait(t *testing.T) {
	withEachAppender(t, func(t *testing.T, start func(...*node) *appenderRig) {
		p := batchOf(appendedTopic, 3, func(i int) []byte {
			return []byte([]string{"DELAY\x0118\x02", "TIMER_DELAY_SEC\x01900\x02", "TRAN_MSG\x01true\x02"}[i])
		})
		for i, result := range start(alone(t)).mustAppend(p) {
			if result.GetQueueOffset() != int64(i) {
				t.Errorf("message %d: %v", i, result)
			}
		}
	})
}
