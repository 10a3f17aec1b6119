// Command steady is steady/Classic.java for RocketMQ's classic client for Go.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

const retries = 3

type application struct {
	name         string
	names        []string
	history      *os.File
	producer     rocketmq.Producer
	transactions rocketmq.TransactionProducer
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// account is empty where rights are off.
func account() primitive.Credentials {
	return primitive.Credentials{AccessKey: os.Getenv("TANDEM_ACCESS_KEY"), SecretKey: os.Getenv("TANDEM_SECRET_KEY")}
}

func main() {
	// After the timeout of an async send, 2.1.2 calls the application and then reads the answer that it lacks.
	primitive.PanicHandler = func(cause any) { log.Println("the client has panicked:", cause) }
	rlog.SetLogLevel("warn")
	a := &application{
		name: "classicgo", names: strings.Split(os.Args[1], ";"),
		history: must(os.OpenFile(os.Args[2], os.O_WRONLY|os.O_APPEND, 0)),
	}
	for _, group := range os.Args[3:] {
		words := strings.Split(group, ":")
		a.consume(words[0], words[0], words[1], words[2])
	}
	a.producer = must(rocketmq.NewProducer(a.options(a.name)...))
	a.transactions = must(rocketmq.NewTransactionProducer(a, a.options(a.name+"-tx")...))
	check(a.producer.Start())
	check(a.transactions.Start())
	senders := map[string]chan<- string{} // by topic, or by the stream of a client that has joined
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		body := strings.Fields(in.Text())
		switch topic, stream := body[0], body[1]; {
		case body[3] == "join":
			senders[stream] = a.join(stream, body[4], topic).sender()
		case senders[stream] != nil:
			senders[stream] <- in.Text()
		default:
			if senders[topic] == nil {
				senders[topic] = a.sender()
			}
			senders[topic] <- in.Text()
		}
	}
}

// options returns the options of a producer, whose group and instance have this name.
func (a *application) options(name string) []producer.Option {
	return []producer.Option{
		producer.WithNameServer(a.names), producer.WithGroupName(name), producer.WithInstanceName(name),
		producer.WithCompressMsgBodyOverHowmuch(1 << 20), producer.WithCredentials(account()),
		producer.WithQueueSelector(producer.NewHashQueueSelector()), // random without a sharding key
	}
}

// join starts a further client, whose consumer and producer share one instance.
func (a *application) join(name, group, topic string) *application {
	joined := &application{name: name, names: a.names, history: a.history}
	joined.consume(name, group, topic, "*")
	joined.producer = must(rocketmq.NewProducer(joined.options(name)...))
	check(joined.producer.Start())
	return joined
}

// sender returns a channel whose lines are sent one after the other.
func (a *application) sender() chan<- string {
	lines := make(chan string, 1<<16)
	go func() {
		for line := range lines {
			a.send(line)
		}
	}()
	return lines
}

func (a *application) consume(instance, group, topic, tags string) {
	c := must(rocketmq.NewPushConsumer(consumer.WithNameServer(a.names), consumer.WithGroupName(group),
		consumer.WithCredentials(account()), consumer.WithInstance(instance),
		consumer.WithConsumerOrder(topic == "fifo"), consumer.WithMaxReconsumeTimes(retries)))
	check(c.Subscribe(topic, consumer.MessageSelector{Type: consumer.TAG, Expression: tags},
		func(ctx context.Context, m ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			if a.work(group, strings.Fields(string(m[0].Body))) {
				return consumer.ConsumeSuccess, nil
			}
			if c, ok := primitive.GetConcurrentlyCtx(ctx); ok {
				c.DelayLevelWhenNextConsume = 1
				return consumer.ConsumeRetryLater, nil
			}
			if c, ok := primitive.GetOrderlyCtx(ctx); ok {
				c.SuspendCurrentQueueTimeMillis = 1000
			}
			return consumer.SuspendCurrentQueueAMoment, nil
		}))
	check(c.Start())
}

func (a *application) work(group string, body []string) bool {
	a.note("began", group, body)
	time.Sleep(time.Duration(must(strconv.Atoi(body[4]))) * time.Millisecond)
	if body[3] == "poison" || body[3] == "flaky" && firstTime("met-"+group+"-"+body[1]+"-"+body[2]) {
		a.note("failed", group, body)
		return false
	}
	a.note("consumed", group, body)
	return true
}

// firstTime creates a file, which the members of a group share.
func firstTime(name string) bool {
	f, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL, 0o600)
	return err == nil && f.Close() == nil
}

func (a *application) send(line string) {
	body := strings.Fields(line)
	m := primitive.NewMessage(body[0], []byte(line)).WithTag(body[3])
	switch {
	case body[3] == "mark":
		a.note("marked", "-", body)
		return
	case body[3] == "delayed":
		m.WithDelayTimeLevel(2)
	case body[0] == "fifo":
		m.WithShardingKey(body[1]).WithProperty("__SHARDINGKEY", body[1]) // the second is the message group of gRPC
	}
	ctx := context.Background()
	outcome := func(_ context.Context, r *primitive.SendResult, err error) {
		if err != nil || r.Status != primitive.SendOK {
			log.Println(body[1], body[2], r, err)
			a.note("unsent", "-", body)
		} else {
			a.note("sent", "-", body)
		}
	}
	switch {
	case strings.HasSuffix(body[1], "-oneway"):
		outcome(ctx, &primitive.SendResult{Status: primitive.SendOK}, a.producer.SendOneWay(ctx, m))
	case strings.HasSuffix(body[1], "-async"):
		if err := a.producer.SendAsync(ctx, outcome, m); err != nil {
			outcome(ctx, nil, err)
		}
	default:
		r, err := a.put(m)
		outcome(ctx, r, err)
	}
}

func (a *application) put(m *primitive.Message) (*primitive.SendResult, error) {
	if m.Topic != "tx" {
		return a.producer.SendSync(context.Background(), m)
	}
	r, err := a.transactions.SendMessageInTransaction(context.Background(), m)
	if err != nil {
		return nil, err
	}
	return r.SendResult, nil
}

func (a *application) ExecuteLocalTransaction(m *primitive.Message) primitive.LocalTransactionState {
	if m.GetTags() == "open" {
		return primitive.UnknowState
	}
	return outcome(m)
}

func (a *application) CheckLocalTransaction(m *primitive.MessageExt) primitive.LocalTransactionState {
	return outcome(&m.Message)
}

func outcome(m *primitive.Message) primitive.LocalTransactionState {
	if m.GetTags() == "rollback" {
		return primitive.RollbackMessageState
	}
	return primitive.CommitMessageState
}

func (a *application) note(what, group string, body []string) {
	must(fmt.Fprintln(a.history, time.Now().UnixMilli(), a.name, what, group, body[1], body[2]))
}
