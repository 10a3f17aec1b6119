package apps

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// runLoad runs a client for as long as its load.
func (c *classicClient) runLoad(ctx context.Context, load func(route)) {
	c.serve = func(*classicConn, packet) {}
	runUntil(ctx, c.run, func() {
		r := c.routeOf(ctx, c.topics[0])
		c.sendHeartbeats(ctx)
		load(r)
	})
}

// Rush is a classic Java producer that sends asynchronously to the first queue of a topic, on one connection and
// without retries. The body of each message is its number. It calls beside at its first send, and waits for that call.
func (a *Apps) Rush(ctx context.Context, topic string, count int, pause time.Duration, beside func()) (
	sends []judge.RushedSend, err error,
) {
	beat := object{"producerDataSet": []object{{"groupName": topic}}}
	c := newClassicClient(client{Apps: a, name: topic + "/producer"}, javaClient, beat, topic)
	c.runLoad(ctx, func(r route) {
		queues := r.queues(topic, permWrite)
		if len(queues) == 0 {
			err = errNoQueue
			return
		}
		var conn *classicConn
		if conn, err = c.connect(ctx, c.addressOf(queues[0].Broker)); err != nil {
			return
		}
		var all sync.WaitGroup
		defer all.Wait()
		sends = make([]judge.RushedSend, count)
		all.Go(func() {
			for n := range sends {
				f := sendFields(topic, queues[0], record.AppendProperty(nil, record.PropertyUniqueKey, fmt.Sprint(topic, n)))
				f["bname"] = queues[0].Broker
				answer := conn.write(request{code: sendMessage, fields: f, body: fmt.Append(nil, n)})
				all.Go(func() { sends[n] = awaitRushed(answer) })
				time.Sleep(pause)
			}
		})
		beside()
	})
	return sends, err
}

// awaitRushed takes a slow slave for a success, as a classic client reports no error then.
func awaitRushed(answer <-chan packet) judge.RushedSend {
	select {
	case p := <-answer:
		return judge.RushedSend{
			Confirmed: p.Code == success, Stored: p.Code == success || p.Code == flushSlaveTimeout,
			Answer: p.refusal().Error(),
		}
	case <-time.After(requestTimeout):
		return judge.RushedSend{Answer: "no answer in time"}
	}
}

// Backlog is a topic whose queues have equally many messages, and a consumer group of the same name.
type Backlog struct {
	Topic string
	// PerQueue counts the messages of a queue, and PerPull is the consumer's pullBatchSize.
	PerQueue, PerPull int
	// Passes is how often the consumer reads each queue. That stands for a backlog that no simulated disk has room for.
	Passes int
}

// ReadBacklog is a classic Java push consumer that pulls all queues at once, as after a rebalance. It returns how many
// messages it has got when it has all or ctx ends, and what was wrong meanwhile.
func (a *Apps) ReadBacklog(ctx context.Context, b Backlog) (got int, wrong []judge.Finding) {
	c := newClassicConsumer(client{Apps: a, name: b.Topic + "/" + consumerRole}, javaClient, subscription{
		groupName: b.Topic, topic: b.Topic, model: clustering, from: fromFirst, filter: noFilter,
	})
	c.runLoad(ctx, func(r route) {
		var mu sync.Mutex
		var all sync.WaitGroup
		defer all.Wait()
		for _, q := range r.queues(b.Topic, permRead) {
			all.Go(func() {
				for range b.Passes {
					end, findings := c.readQueue(ctx, q, b)
					mu.Lock()
					got, wrong = got+int(end), append(wrong, findings...)
					mu.Unlock()
				}
			})
		}
	})
	return got, wrong
}

func (c *classicConsumer) readQueue(ctx context.Context, q queue, b Backlog) (next judge.Cursor, all []judge.Finding) {
	h := &heldQueue{queue: q}
	for pause := time.Millisecond; int(next) < b.PerQueue && backoff.Sleep(ctx, pause); {
		if b.Passes == 1 { // No push consumer goes back behind its commits, so the proxy may correct one that does.
			h.advance(int64(next))
		}
		req := c.pullRequest(h, int64(next))
		req.fields["maxMsgNums"], pause = strconv.Itoa(b.PerPull), time.Millisecond
		answer, err := c.call(ctx, q.Broker, req)
		if answer.Command == nil || answer.Code != pullRetry {
			err = answer.failure(err)
		}
		for records := answer.body; err == nil && len(records) > 0; {
			var v record.View
			if err = record.Decode(records, &v); err == nil {
				all, records = append(all, next.Take(q.String(), v.QueueOffset)...), records[v.Size:]
			}
		}
		if err != nil && ctx.Err() == nil {
			all, pause = append(all, judge.Findingf(judge.ClientStalls, "a pull of %v has failed: %v", q, err)), errorPause
		}
	}
	return next, all
}
