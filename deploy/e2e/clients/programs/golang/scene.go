package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

// patience bounds the wait for what must come.
const patience = 75 * time.Second

// scene is one run of a scenario, on a topic and a group of one name. A failure is a panic, which play reports.
type scene struct {
	endpoint, topic string
	started         []service
}

type service interface {
	Start() error
	GracefulStop() error
}

func (s *scene) play(scenario func(*scene) string) (detail string, ok bool) {
	defer func() {
		if failure := recover(); failure != nil {
			detail = fmt.Sprintf("%.400v", failure)
		}
		for _, c := range s.started {
			_ = c.GracefulStop() // the result is known
		}
	}()
	return scenario(s), true
}

func check(condition bool, format string, args ...any) {
	if !condition {
		panic(fmt.Sprintf(format, args...))
	}
}

func must(err error) { check(err == nil, "%v", err) }

func (s *scene) config(group string) *rmq.Config {
	return &rmq.Config{Endpoint: s.endpoint, ConsumerGroup: group, Credentials: &credentials.SessionCredentials{}}
}

func (s *scene) start(c service, err error) {
	must(err)
	must(c.Start())
	s.started = append(s.started, c)
}

func (s *scene) producer(options ...rmq.ProducerOption) rmq.Producer {
	p, err := rmq.NewProducer(s.config(""), append(options, rmq.WithTopics(s.topic))...)
	s.start(p, err)
	return p
}

func (s *scene) simple(topic string, filter *rmq.FilterExpression) rmq.SimpleConsumer {
	c, err := rmq.NewSimpleConsumer(s.config(s.topic), rmq.WithSimpleAwaitDuration(time.Second),
		rmq.WithSimpleSubscriptionExpressions(map[string]*rmq.FilterExpression{topic: filter}))
	s.start(c, err)
	return c
}

// push starts a push consumer, and returns the messages for which consume has returned true.
func (s *scene) push(consume func(*rmq.MessageView) bool) <-chan *rmq.MessageView {
	var mu sync.Mutex
	done := make(chan *rmq.MessageView, 4096)
	listener := &rmq.FuncMessageListener{Consume: func(m *rmq.MessageView) rmq.ConsumerResult {
		mu.Lock()
		defer mu.Unlock()
		if consume != nil && !consume(m) {
			return rmq.FAILURE
		}
		done <- m
		return rmq.SUCCESS
	}}
	s.start(rmq.NewPushConsumer(s.config(s.topic), rmq.WithPushMessageListener(listener),
		rmq.WithPushSubscriptionExpressions(map[string]*rmq.FilterExpression{s.topic: rmq.SUB_ALL})))
	return done
}

func (s *scene) message(body string) *rmq.Message {
	return &rmq.Message{Topic: s.topic, Body: []byte(body)}
}

func send(p rmq.Producer, m *rmq.Message) *rmq.SendReceipt {
	receipts, err := p.Send(context.Background(), m)
	must(err)
	return receipts[0]
}

// exactly returns n values, after which no other may come for 2 s.
func exactly[T any](n int, values <-chan T) (got []T) {
	for end := time.After(patience); ; {
		if len(got) == n {
			end = time.After(2 * time.Second)
		}
		select {
		case v := <-values:
			got = append(got, v)
			check(len(got) <= n, "more than %d came", n)
		case <-end:
			check(len(got) == n, "%d of %d came", len(got), n)
			return got
		}
	}
}

// take receives and acknowledges n messages, after which a receive must find none.
func take(c rmq.SimpleConsumer, n int) (got []*rmq.MessageView) {
	for end := time.Now().Add(patience); ; {
		batch, err := c.Receive(context.Background(), 32, 30*time.Second)
		if status, ok := rmq.AsErrRpcStatus(err); !ok || status.GetCode() != 40401 {
			must(err)
		}
		for _, m := range batch {
			must(c.Ack(context.Background(), m))
		}
		got = append(got, batch...)
		if len(got) >= n && len(batch) == 0 || time.Now().After(end) {
			check(len(got) == n, "%d instead of %d messages", len(got), n)
			return got
		}
	}
}

// bodies returns the different bodies of the messages, sorted.
func bodies(messages []*rmq.MessageView) (all []string) {
	for _, m := range messages {
		all = append(all, string(m.GetBody()))
	}
	slices.Sort(all)
	return slices.Compact(all)
}
