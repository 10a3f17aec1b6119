package main

import (
	"slices"
	"strings"
	"sync"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
)

func priorityOrder(s *scene) string {
	p := s.producer()
	for _, body := range strings.Fields("1a 0a 3a 1b 3b 0b") {
		m := s.message(body)
		must(m.SetPriority(int32(body[0] - '0')))
		send(p, m)
	}
	var got []string
	for _, m := range take(s.simple(s.topic, rmq.SUB_ALL), 6) {
		got = append(got, string(m.GetBody()))
	}
	check(slices.Equal(got, strings.Fields("3a 3b 1a 1b 0a 0b")), "got %v", got)
	return "the most urgent first"
}

// sendLite sends bodies whose first letter is their lite topic.
func (s *scene) sendLite(p rmq.Producer, bodies string) {
	for _, body := range strings.Fields(bodies) {
		m := s.message(body)
		m.SetLiteTopic(body[:1])
		send(p, m)
	}
}

// liteMember is a lite push consumer.
type liteMember struct {
	rmq.LitePushConsumer
	seen chan string
}

// liteMember starts a member that subscribes to a lite topic. Its listener suspends so many deliveries at first.
func (s *scene) liteMember(name string, suspensions int) liteMember {
	var mu sync.Mutex
	seen := make(chan string, 64)
	listener := &rmq.FuncMessageListener{Consume: func(m *rmq.MessageView) rmq.ConsumerResult {
		mu.Lock()
		defer mu.Unlock()
		seen <- m.GetLiteTopic() + string(m.GetBody()[1:])
		if suspensions == 0 {
			return rmq.SUCCESS
		}
		suspensions--
		return rmq.NewConsumerResultSuspend(200 * time.Millisecond)
	}}
	c, err := rmq.NewLitePushConsumer(s.config("consumer"), rmq.NewLitePushConsumerConfig(s.topic, 30*time.Second),
		rmq.WithPushMessageListener(listener))
	s.start(c, err)
	must(c.SubscribeLite(name))
	return liteMember{c, seen}
}

// gets checks the next deliveries, and that no further one has come.
func (m liteMember) gets(bodies string) {
	for _, want := range strings.Fields(bodies) {
		select {
		case got := <-m.seen:
			check(got == want, "got %s instead of %s of %s", got, want, bodies)
		case <-time.After(patience):
			check(false, "%s of %s does not come", want, bodies)
		}
	}
	check(len(m.seen) == 0, "more than %q came", bodies)
}

func litePush(s *scene) string {
	p := s.producer()
	s.sendLite(p, "x0 a0 b0 a1")
	one, two := s.liteMember("a", 0), s.liteMember("b", 0)
	s.sendLite(p, "x1 a2 b1")
	one.gets("a0 a1 a2")
	two.gets("b0 b1")
	must(two.UnSubscribeLite("b"))
	s.sendLite(p, "b2 a3")
	one.gets("a3")
	two.gets("")
	return "each member gets its own lite topic in order"
}

func liteSuspend(s *scene) string {
	member := s.liteMember("a", 3)
	s.sendLite(s.producer(), "a0 a1")
	member.gets("a0 a0 a0 a0 a1")
	return "three suspensions use up no attempt"
}
