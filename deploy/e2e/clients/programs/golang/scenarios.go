package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
)

const text = "Grüße, 你好, здравствуйте 🚀"

func scenarios() map[string]func(*scene) string {
	sql := rmq.NewFilterExpressionWithType("number >= 30 AND TAGS = 'tag1'", rmq.SQL92)
	return map[string]func(*scene) string{
		"send-receive": sendReceive, "push": pushAll, "delay-time": delayTime, "recall": recall, "retry-dlq": retryDLQ,
		"tx-commit": txCommit, "tx-check": txCheck,
		"priority-order": priorityOrder, "lite-push": litePush, "lite-suspend": liteSuspend,
		"tag-filter": func(s *scene) string { return filtered(s, rmq.NewFilterExpression("tag0 || tag2"), 40) },
		"sql-filter": func(s *scene) string { return filtered(s, sql, 10) },
		"err-secret": func(s *scene) string { return s.refusedAs("impostor") },
		"err-right":  func(s *scene) string { return s.refusedAs("consumer") },
		"fifo":       func(s *scene) string { return fifo(s, false) },
		"fifo-retry": func(s *scene) string { return fifo(s, true) },
	}
}

// sendFull sends messages with all that one can have, and returns their numbers by id. This client lets an empty key
// and an empty property through, which the server leaves out.
func sendFull(s *scene, from, to int) map[string]int {
	p, numbers := s.producer(), map[string]int{}
	for i := from; i < to; i++ {
		m := s.message(fmt.Sprint(i, text))
		m.SetTag(fmt.Sprint("tag", i%3))
		m.SetKeys(fmt.Sprint("key", i), "", "all")
		m.AddProperty("number", strconv.Itoa(i))
		m.AddProperty("empty", "")
		numbers[send(p, m).MessageID] = i
	}
	return numbers
}

func sendReceive(s *scene) string {
	numbers := sendFull(s, 0, 200)
	for _, m := range take(s.simple(s.topic, rmq.SUB_ALL), 200) {
		i, ok := numbers[m.GetMessageId()]
		delete(numbers, m.GetMessageId())
		check(ok && string(m.GetBody()) == fmt.Sprint(i, text) && *m.GetTag() == fmt.Sprint("tag", i%3) &&
			slices.Equal(m.GetKeys(), []string{fmt.Sprint("key", i), "all"}) && m.GetDeliveryAttempt() == 1 &&
			maps.Equal(m.GetProperties(), map[string]string{"number": strconv.Itoa(i)}),
			"unknown, repeated or changed: %s", m.GetBody())
	}
	return "200 of 200"
}

func pushAll(s *scene) string {
	sendFull(s, 0, 100)
	done := s.push(nil)
	sendFull(s, 100, 200)
	check(len(bodies(exactly(200, done))) == 200, "a message came twice")
	return "200 of 200, half of them sent before the start"
}

func filtered(s *scene, filter *rmq.FilterExpression, want int) string {
	sendFull(s, 0, 60)
	take(s.simple(s.topic, filter), want)
	return fmt.Sprint(want, " of 60 fit")
}

// fifo sends before it consumes, so that the message that fails has successors that a batch could hold.
func fifo(s *scene, failOnce bool) string {
	p := s.producer()
	for i := range 90 {
		m := s.message(strconv.Itoa(i / 3))
		m.SetMessageGroup(fmt.Sprint("group", i%3))
		send(p, m)
	}
	done := s.push(func(m *rmq.MessageView) bool {
		if failOnce && *m.GetMessageGroup() == "group1" && string(m.GetBody()) == "2" {
			failOnce = false
			return false
		}
		return true
	})
	next := map[string]int{}
	for _, m := range exactly(90, done) {
		group := *m.GetMessageGroup()
		check(string(m.GetBody()) == strconv.Itoa(next[group]), "in %s, %s came before %d", group, m.GetBody(), next[group])
		next[group]++
	}
	return "3 groups of 30 in order"
}

func (s *scene) timed(body string, d time.Duration) *rmq.Message {
	m := s.message(body)
	m.SetDelayTimestamp(time.Now().Add(d))
	return m
}

func delayTime(s *scene) string {
	p, late := s.producer(), make(chan time.Duration, 16)
	s.push(func(m *rmq.MessageView) bool { late <- time.Since(*m.GetDeliveryTimestamp()); return true })
	for _, seconds := range []time.Duration{5, 3, 4} {
		send(p, s.timed("later", seconds*time.Second))
	}
	got := exactly(3, late)
	check(slices.Min(got) >= 0 && slices.Max(got) < 3*time.Second, "late by %v", got)
	return fmt.Sprint("late by ", got)
}

func recall(s *scene) string {
	p := s.producer()
	receipt := send(p, s.timed("recalled", 5*time.Second))
	send(p, s.timed("kept", 5*time.Second))
	id, err := p.Recall(context.Background(), s.topic, receipt.RecallHandle)
	check(err == nil && id == receipt.MessageID, "recall: %q, %v", id, err)
	check(bodies(take(s.simple(s.topic, rmq.SUB_ALL), 1))[0] == "kept", "the recalled message came")
	_, err = p.Recall(context.Background(), s.topic, receipt.RecallHandle)
	check(err != nil, "a late recall was accepted")
	return "recalled; too late: " + err.Error()
}

func retryDLQ(s *scene) string {
	send(s.producer(), s.message("poison"))
	attempts := make(chan int32, 64)
	s.push(func(m *rmq.MessageView) bool { attempts <- m.GetDeliveryAttempt(); return false })
	got := exactly(3, attempts)
	check(slices.Equal(got, []int32{1, 2, 3}), "attempts %v", got)
	<-time.After(15 * time.Second) // the third failure is moved when its pause is over
	take(s.simple("%DLQ%"+s.topic, rmq.SUB_ALL), 1)
	return "3 attempts, then dead letters"
}

func (s *scene) checked(decide func(*rmq.MessageView) rmq.TransactionResolution) rmq.Producer {
	return s.producer(rmq.WithTransactionChecker(&rmq.TransactionChecker{Check: decide}))
}

func begin(p rmq.Producer, m *rmq.Message) rmq.Transaction {
	transaction := p.BeginTransaction()
	_, err := p.SendWithTransaction(context.Background(), m, transaction)
	must(err)
	return transaction
}

func txCommit(s *scene) string {
	p := s.checked(func(*rmq.MessageView) rmq.TransactionResolution { return rmq.UNKNOWN })
	c := s.simple(s.topic, rmq.SUB_ALL)
	transaction := begin(p, s.message("committed"))
	take(c, 0)
	must(transaction.Commit())
	take(c, 1)
	return "seen after the commit only"
}

// txCheck has a second application on the topic, which rolls back what it does not know.
func txCheck(s *scene) string {
	var strayed atomic.Int32
	s.checked(func(*rmq.MessageView) rmq.TransactionResolution { strayed.Add(1); return rmq.ROLLBACK })
	asked := make(chan bool, 64)
	p := s.checked(func(m *rmq.MessageView) rmq.TransactionResolution {
		asked <- true
		if string(m.GetBody()) == "yes" {
			return rmq.COMMIT
		}
		return rmq.ROLLBACK
	})
	for range 8 {
		begin(p, s.message("yes"))
		begin(p, s.message("no"))
	}
	exactly(16, asked)
	got := bodies(take(s.simple(s.topic, rmq.SUB_ALL), 8))
	check(slices.Equal(got, []string{"yes"}) && strayed.Load() == 0, "got %v; %d checks strayed", got, strayed.Load())
	return "16 checks, all at the sender"
}
