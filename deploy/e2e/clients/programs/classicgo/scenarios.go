package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"slices"
	"strconv"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

const text = "Grüße, 你好, здравствуйте 🚀"

func scenarios() map[string]func(*scene) string {
	return map[string]func(*scene) string{
		"push": push, "batch": batch, "delay-level": delayLevel, "retry-dlq": retryThenDeadLetters, "share": share,
		"restart": restart, "new-group": newGroup, "broadcast": broadcast, "request-reply": requestReply,
		"pull":       pull,
		"tag-filter": filter(consumer.TAG, "tag0 || tag2", 40, func(n int) bool { return n%3 != 1 }),
		"sql-filter": filter(consumer.SQL92, "TAGS = 'tag0' AND number >= 30", 10,
			func(n int) bool { return n%3 == 0 && n >= 30 }),
		"fifo":        func(s *scene) string { return orderly(s, false) },
		"fifo-retry":  func(s *scene) string { return orderly(s, true) },
		"tx-commit":   transactions([]string{"commit"}, []string{"commit"}, 0, 0),
		"tx-rollback": transactions([]string{"rollback"}, nil, 0, 15*time.Second),
		"tx-check":    transactions([]string{"yes", "no"}, []string{"yes"}, 2, 0),
		"err-topic":   func(s *scene) string { return s.refused(s.message("one")) },
		"err-name":    func(s *scene) string { return s.refused(primitive.NewMessage("bad name!", []byte("one"))) },
		"err-secret":  func(s *scene) string { return s.refusedAs("impostor") },
		"err-right":   func(s *scene) string { return s.refusedAs("consumer") },
		"err-body": func(s *scene) string {
			body := make([]byte, 4<<20+1)
			_, _ = rand.Read(body) // never fails; compression does not make it smaller
			return s.refused(primitive.NewMessage(s.topic, body))
		},
	}
}

// sendFull sends messages with a tag, keys and properties, and notes their numbers by id.
func sendFull(s *scene, from, to int, numbers map[string]int) {
	p := s.producer()
	for i := from; i < to; i++ {
		m := s.message(fmt.Sprint(i, " ", text)).WithTag(fmt.Sprint("tag", i%3)).
			WithKeys([]string{fmt.Sprint("key", i), "all"})
		m.WithProperty("number", strconv.Itoa(i))
		m.WithProperty("text", text)
		numbers[send(p, m)] = i
	}
}

func push(s *scene) string {
	numbers := map[string]int{}
	sendFull(s, 0, 100, numbers)
	done := s.push(subscription{})
	sendFull(s, 100, 200, numbers)
	for _, m := range once(200, done) {
		i, sent := numbers[m.MsgId]
		check(sent && string(m.Body) == fmt.Sprint(i, " ", text) && m.GetTags() == fmt.Sprint("tag", i%3) &&
			m.GetKeys() == fmt.Sprintf("key%d all", i) && m.Topic == s.topic && m.ReconsumeTimes == 0 &&
			m.GetProperty("number") == strconv.Itoa(i) && m.GetProperty("text") == text, "changed: %v", m)
	}
	return "200 of 200, half of them sent before the start"
}

// pull uses the consumer that does not sign its requests for routes.
func pull(s *scene) string {
	s.sendNumbers(0, 20)
	c, err := rocketmq.NewPullConsumer(
		consumer.WithNameServer(s.names), consumer.WithGroupName(s.topic), consumer.WithInstance(instance()),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset), consumer.WithCredentials(as("consumer")))
	must(err)
	s.start(c, c.Subscribe(s.topic, consumer.MessageSelector{Type: consumer.TAG, Expression: "*"}))
	seen := map[string]bool{}
	for end := time.Now().Add(patience); len(seen) < 20; {
		check(time.Now().Before(end), "%d of 20", len(seen))
		if got, err := c.Poll(context.Background(), time.Second); err == nil {
			for _, m := range got.GetMsgList() {
				seen[string(m.Body)] = true
			}
			c.ACK(context.Background(), got, consumer.ConsumeSuccess)
		}
	}
	return "20 of 20"
}

func filter(kind consumer.ExpressionType, expression string, n int, fits func(int) bool) func(*scene) string {
	return func(s *scene) string {
		numbers := map[string]int{}
		sendFull(s, 0, 60, numbers)
		done := s.push(subscription{selector: consumer.MessageSelector{Type: kind, Expression: expression}})
		for _, m := range once(n, done) {
			check(fits(numbers[m.MsgId]), "does not fit: %v", m)
		}
		return fmt.Sprint(n, " of 60 fit")
	}
}

func orderly(s *scene, failing bool) string {
	fails := failing
	done := s.push(subscription{listen: func(_ context.Context, m message) consumer.ConsumeResult {
		if fails && m.GetTags() == "group1" && string(m.Body) == "10" {
			fails = false
			return consumer.SuspendCurrentQueueAMoment
		}
		return consumer.ConsumeSuccess
	}}, consumer.WithConsumerOrder(true))
	p := s.producer(producer.WithQueueSelector(producer.NewHashQueueSelector()))
	for i := range 90 {
		group := fmt.Sprint("group", i%3)
		send(p, s.message(i/3).WithTag(group).WithShardingKey(group))
	}
	next := map[string]int{}
	for _, m := range exactly(90, done) {
		check(string(m.Body) == strconv.Itoa(next[m.GetTags()]), "%s has %s in place of %d",
			m.GetTags(), m.Body, next[m.GetTags()])
		next[m.GetTags()]++
	}
	if failing {
		return "3 groups of 30 in order, one message failed once"
	}
	return "3 groups of 30 in order"
}

func batch(s *scene) string {
	p := s.producer()
	for b := range 10 {
		var all []*primitive.Message
		for i := range 20 {
			all = append(all, s.message(b*20+i))
		}
		send(p, all...)
	}
	once(200, s.push(subscription{}))
	return "10 batches of 20"
}

func delayLevel(s *scene) string {
	late := make(chan int64, 16)
	done := s.push(subscription{listen: func(_ context.Context, m message) consumer.ConsumeResult {
		if due, err := strconv.ParseInt(string(m.Body), 10, 64); err == nil {
			late <- time.Now().UnixMilli() - due
		}
		return consumer.ConsumeSuccess
	}})
	p := s.producer()
	send(p, s.message("is the consumer there?"))
	once(1, done)
	for level, delay := range map[int]time.Duration{1: time.Second, 2: 5 * time.Second} {
		send(p, s.message(time.Now().Add(delay).UnixMilli()).WithDelayTimeLevel(level))
	}
	got := exactly(2, late)
	check(slices.Min(got) > -100 && slices.Max(got) < 3000, "ms late: %v", got)
	return fmt.Sprint("ms late: ", got)
}

// decider ends a transaction by the body of its message, and passes on the bodies that it is asked about.
type decider chan string

// unknown is the state whose name differs between the versions.
const unknown primitive.LocalTransactionState = 3

func (decider) ExecuteLocalTransaction(m *primitive.Message) primitive.LocalTransactionState {
	switch string(m.Body) {
	case "commit":
		return primitive.CommitMessageState
	case "rollback":
		return primitive.RollbackMessageState
	}
	return unknown
}

func (d decider) CheckLocalTransaction(m message) primitive.LocalTransactionState {
	d <- string(m.Body)
	if string(m.Body) == "yes" {
		return primitive.CommitMessageState
	}
	return primitive.RollbackMessageState
}

// transactions sends half messages. After watch, so many checks and the wanted messages must have come.
func transactions(sent, wanted []string, checks int, watch time.Duration) func(*scene) string {
	return func(s *scene) string {
		asked, done := make(decider, 64), s.push(subscription{})
		p, err := rocketmq.NewTransactionProducer(asked, s.producerOptions()...)
		s.start(p, err)
		for _, body := range sent {
			_, err := p.SendMessageInTransaction(context.Background(), s.message(body))
			must(err)
		}
		time.Sleep(watch)
		checked := exactly(checks, asked)
		got := bodies(exactly(len(wanted), done))
		check(slices.Equal(got, wanted), "got %v, checked %v", got, checked)
		return fmt.Sprintf("got %v, checked %v", got, checked)
	}
}

func retryThenDeadLetters(s *scene) string {
	attempts := make(chan int32, 64)
	s.sendNumbers(0, 1)
	s.push(subscription{listen: func(ctx context.Context, m message) consumer.ConsumeResult {
		attempts <- m.ReconsumeTimes
		if c, ok := primitive.GetConcurrentlyCtx(ctx); ok && m.ReconsumeTimes > 0 {
			c.DelayLevelWhenNextConsume = 1 // 1 s; the first time 10 s
		}
		return consumer.ConsumeRetryLater
	}}, consumer.WithMaxReconsumeTimes(2))
	got := exactly(3, attempts)
	check(slices.Equal(got, []int32{0, 1, 2}), "attempts %v", got)
	dead := bodies(exactly(1, s.push(subscription{topic: "%DLQ%" + s.topic}, consumer.WithGroupName(s.topic+"-2"))))
	check(dead[0] == "0", "dead letters: %v", dead)
	return "three attempts, then a dead letter"
}

func share(s *scene) string {
	a, b := s.push(subscription{}), s.push(subscription{})
	time.Sleep(25 * time.Second) // this client divides the queues every 20 s
	s.sendNumbers(0, 400)
	n := len(bodies(append(once(200, a), once(200, b)...)))
	check(n == 400, "%d different messages", n)
	return "200 and 200"
}

func restart(s *scene) string {
	s.sendNumbers(0, 50)
	got := once(50, s.push(subscription{}))
	s.stop()
	s.sendNumbers(50, 100)
	n := len(bodies(append(got, once(50, s.push(subscription{}))...)))
	check(n == 100, "%d different messages", n)
	return "50, then the 50 sent while it was away"
}

func newGroup(s *scene) string {
	s.sendNumbers(0, 20)
	first := s.push(subscription{})
	last := s.push(subscription{}, consumer.WithGroupName(s.topic+"-2"),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromLastOffset))
	old := append(once(20, first), once(20, last)...)
	s.sendNumbers(20, 40)
	n := len(bodies(slices.Concat(old, once(20, first), once(20, last))))
	check(n == 40, "%d different messages", n)
	return "FIRST_OFFSET and LAST_OFFSET: 20 old, 20 new (a young topic is read from its start)"
}

func broadcast(s *scene) string {
	model := consumer.WithConsumerModel(consumer.BroadCasting)
	a, b := s.push(subscription{}, model), s.push(subscription{}, model)
	s.sendNumbers(0, 100)
	once(100, a)
	once(100, b)
	return "100 each"
}

func requestReply(s *scene) string {
	// The asker is never shut down. A reply can overtake the answer to the request's send, and the client panics if
	// its connection is closed before that answer has come.
	asker, err := rocketmq.NewProducer(s.producerOptions()...)
	must(err)
	must(asker.Start())
	replier := s.producer(producer.WithCredentials(as("consumer")))
	s.push(subscription{listen: func(ctx context.Context, m message) consumer.ConsumeResult {
		reply, err := consumer.CreateReplyMessage(m, nil)
		if err == nil {
			reply.Body = append([]byte("re: "), m.Body...) // CreateReplyMessage drops the body
			_, err = replier.SendSync(ctx, reply)
		}
		if err != nil {
			log.Println(err)
		}
		return consumer.ConsumeSuccess
	}})
	for i := range 10 {
		reply, err := asker.Request(context.Background(), 30*time.Second, s.message(i))
		must(err)
		check(string(reply.Body) == fmt.Sprint("re: ", i), "the reply to %d is %q", i, reply.Body)
	}
	return "10 replies"
}
