package apps

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// The times of the Java push consumer.
const (
	holdTime       = 15 * time.Second
	pullTimeout    = 30 * time.Second
	errorPause     = 3 * time.Second
	commitInterval = 5 * time.Second
	// listenAgain is after how long a message that could not be sent back goes to the listener again.
	listenAgain = 5 * time.Second
)

const (
	// Bits of a pull's sysFlag.
	pullCommits, pullMayWait = 1, 2
	// dropOnceIn is after how many pulls a consumer gives a queue up and takes it again, as in a rebalance.
	dropOnceIn = 100
	unknown    = -1
)

// Values of a heartbeat.
const (
	clustering, broadcasting = "CLUSTERING", "BROADCASTING"
	fromFirst, fromLast      = "CONSUME_FROM_FIRST_OFFSET", "CONSUME_FROM_LAST_OFFSET"
)

// classicConsumer is a push consumer that has all queues of its topic, and of its retry topic if it subscribes to that.
type classicConsumer struct {
	*classicClient
	group, from string
	retries     bool
	broadcasts  bool
	file        offsetFile // only if it broadcasts
	absences    absences
	listener    func(context.Context, queue, *record.View)
}

// position is where the consumer is in a queue.
type position struct {
	queue
	next atomic.Int64 // all before it is consumed; unknown: the proxy or the file has to be asked
	// saved is the offset in the file of a broadcasting consumer. Only an order to move lowers it.
	saved int64
}

// newClassicConsumer returns a consumer that lacks its listener. A second topic is its retry topic.
func newClassicConsumer(c client, group, model, from string, topics ...string) classicConsumer {
	var subscriptions []object
	for _, topic := range topics {
		subscriptions = append(subscriptions, object{"topic": topic, "subString": "*"})
	}
	beat := object{"consumerDataSet": []object{{
		"groupName": group, "consumeType": "CONSUME_PASSIVELY", "messageModel": model,
		"consumeFromWhere": from, "subscriptionDataSet": subscriptions,
	}}}
	return classicConsumer{
		classicClient: newClassicClient(c, topics[0], beat), group: group, from: from,
		retries: len(topics) > 1, broadcasts: model == broadcasting,
	}
}

func (a *Apps) newStreamConsumer(s Stream, sending <-chan struct{}) classicConsumer {
	retries := rocketmq.RetryPrefix + s.Topic
	c := newClassicConsumer(a.newClient(s, "consumer"), s.Topic, clustering, fromFirst, s.Topic, retries)
	c.absences = a.newAbsences(sending)
	c.listener = func(ctx context.Context, q queue, v *record.View) { c.consume(ctx, s, q, v) }
	return c
}

func (c classicConsumer) run(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { c.classicClient.run(ctx) })
	<-c.routed
	positions := c.positions()
	for _, p := range positions {
		p.next.Store(unknown)
		all.Go(func() { c.follow(ctx, p) })
	}
	for !c.broadcasts && backoff.Sleep(ctx, commitInterval) {
		for _, p := range positions {
			c.commit(ctx, p)
		}
	}
}

func (c classicConsumer) positions() (all []*position) {
	queues, _ := c.queues()
	for _, q := range queues {
		p := cmp.Or(c.file[q], &position{queue: q})
		if all = append(all, p); c.broadcasts {
			c.file[q] = p
		}
	}
	if c.retries {
		for _, broker := range c.brokerNames() {
			all = append(all, &position{queue: queue{rocketmq.RetryPrefix + c.group, broker, 0}})
		}
	}
	return all
}

func (c classicConsumer) follow(ctx context.Context, p *position) {
	for ctx.Err() == nil {
		c.absences.await(ctx, c.client)
		step := c.pull
		if p.next.Load() == unknown {
			step = c.takeUp
		}
		pause := time.Millisecond // computing takes no time, so an answer at once must not be asked for again at once
		if err := step(ctx, p); err != nil {
			c.logf("cannot read %v: %v", p.queue, err)
			pause = errorPause
		}
		backoff.Sleep(ctx, pause)
	}
}

func (c classicConsumer) fieldsOf(q queue) fields {
	return fields{"consumerGroup": c.group, "topic": q.topic, "queueId": fmt.Sprint(q.id)}
}

// takeUp asks for the group's offset. A broadcasting consumer reads its file instead.
func (c classicConsumer) takeUp(ctx context.Context, p *position) error {
	if c.broadcasts {
		c.logf("takes up %v at %d", p.queue, p.saved)
		p.next.Store(p.saved)
		return nil
	}
	answer, err := c.call(ctx, commitInterval, p.broker, queryOffset, c.fieldsOf(p.queue), nil)
	if err == nil && answer.Code == queryNotFound && c.from == fromLast {
		answer, err = c.call(ctx, commitInterval, p.broker, maxOffset, c.fieldsOf(p.queue), nil)
	}
	var offset int64
	switch {
	case err != nil:
	case answer.Code == success:
		offset, err = strconv.ParseInt(answer.Field("offset"), 10, 64)
	case answer.Code != queryNotFound:
		err = answer.refusal()
	}
	if err == nil {
		c.logf("takes up %v at %d", p.queue, offset)
		p.next.Store(offset)
	}
	return err
}

func (c classicConsumer) commit(ctx context.Context, p *position) {
	if offset := p.next.Load(); offset != unknown && !c.broadcasts {
		f := c.fieldsOf(p.queue)
		f["commitOffset"] = fmt.Sprint(offset)
		c.notify(ctx, p.broker, updateOffset, f)
	}
}

func (c classicConsumer) pull(ctx context.Context, p *position) error {
	f, asked, flags := c.fieldsOf(p.queue), p.next.Load(), pullMayWait
	if asked > 0 && !c.broadcasts {
		flags |= pullCommits
	}
	f["queueOffset"], f["commitOffset"], f["sysFlag"] = fmt.Sprint(asked), fmt.Sprint(asked), fmt.Sprint(flags)
	f["maxMsgNums"], f["suspendTimeoutMillis"] = "32", fmt.Sprint(holdTime.Milliseconds())
	answer, err := c.call(ctx, pullTimeout, p.broker, pullMessage, f, nil)
	if err != nil {
		return err
	}
	if code := answer.Code; code != success && code != pullNotFound && code != pullRetry && code != pullOffsetMoved {
		return answer.refusal()
	}
	next, err := strconv.ParseInt(answer.Field("nextBeginOffset"), 10, 64)
	if err != nil {
		return err
	}
	var v record.View
	for records := answer.body; len(records) > 0; records = records[v.Size:] {
		if err := record.Decode(records, &v); err != nil {
			return err
		}
		c.listener(ctx, p.queue, &v)
	}
	p.next.Store(next)
	if answer.Code == pullOffsetMoved || next > p.saved {
		p.saved = next
	}
	if answer.Code == pullOffsetMoved || !c.broadcasts && rand.N(dropOnceIn) == 0 {
		c.logf("gives up %v at %d, after code %d for %d", p.queue, next, answer.Code, asked)
		c.commit(ctx, p)
		p.next.Store(unknown)
	}
	return nil
}

// consume returns when the listener has succeeded, or the proxy has taken the message back.
func (c classicConsumer) consume(ctx context.Context, s Stream, q queue, v *record.View) {
	for again := true; again; again = backoff.Sleep(ctx, listenAgain) {
		from := fmt.Sprintf("%v at %d by %s", q, v.QueueOffset, c.addressOf(q.broker))
		if failed, _ := c.listen(s, v.Body, from); !failed {
			return
		}
		if c.giveBack(ctx, q, v, sendBack, fields{
			"group": c.group, "originTopic": c.topic, "originMsgId": IDOf(v.Body),
			"offset": fmt.Sprint(v.PhysicalOffset), "delayLevel": "1", "maxReconsumeTimes": fmt.Sprint(Retries),
		}, nil) || c.giveBack(ctx, q, v, sendMessage, c.retryOf(v), v.Body) {
			return
		}
	}
}

func (c classicConsumer) giveBack(ctx context.Context, q queue, v *record.View, code int32, f fields, body []byte) bool {
	answer, err := c.call(ctx, listenAgain, q.broker, code, f, body)
	if err == nil && answer.Code != success {
		err = answer.refusal()
	}
	if err != nil {
		c.logf("cannot send %s back by request %d: %v", IDOf(v.Body), code, err)
	}
	return err == nil
}

// retryOf returns the fields with which a client sends the retry itself, as when retention has removed the message.
func (c classicConsumer) retryOf(v *record.View) fields {
	properties := record.AppendProperty(record.AppendProperty(nil, "RETRY_TOPIC", c.topic), record.PropertyDelay, "1")
	return fields{
		"a": "CLIENT_INNER_PRODUCER", "b": rocketmq.RetryPrefix + c.group, "c": "TBW102", "d": "4", "e": "0", "f": "0",
		"g": fmt.Sprint(time.Now().UnixMilli()), "h": "0", "i": string(properties),
		"j": fmt.Sprint(v.ReconsumeTimes + 1), "l": fmt.Sprint(Retries),
	}
}
