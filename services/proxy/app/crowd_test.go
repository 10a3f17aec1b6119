package app

import (
	"bytes"
	"compress/zlib"
	"fmt"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/durationpb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// smallAnswersBudget is the memory for answers of a smallRig.
const smallAnswersBudget = 16 << 20

// smallRig is a proxy that has planned with little memory. Its test must not run in parallel before it returns.
func smallRig(t *testing.T) *rig {
	t.Helper()
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(8 * smallAnswersBudget))
	return newRig(t, "NORMAL")
}

// neighbour is a client of the same proxy with another topic.
func (r *rig) neighbour() *rig {
	other := *r
	other.name = &v2.Resource{Name: fmt.Sprint("t", serial.Add(1))}
	r.must(r.broker.AddTopic(r.ctx(), other.name.GetName(), "NORMAL"))
	return &other
}

// earliestGroup creates a consumer group that begins at the first message.
func (r *rig) earliestGroup(n int) *v2.Resource {
	name := fmt.Sprint(r.name.GetName(), "-", n)
	tables, err := config.Dial(config.Options{Addresses: r.broker.SyncAddrs})
	r.must(err)
	defer tables.Close()
	_, err = tables.Groups().Create(r.ctx(), &config.Group{Name: name, Attributes: map[string]string{"consume.from": "earliest"}}, nil)
	r.must(err)
	return &v2.Resource{Name: name}
}

// freezeReceive opens a receive on a connection of its own, and reads no answer.
func (r *rig) freezeReceive(group *v2.Resource) {
	conn, err := grpc.NewClient(r.cfg.Listen, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10))
	r.must(err)
	r.t.Cleanup(func() { conn.Close() })
	_, err = v2.NewMessagingServiceClient(conn).ReceiveMessage(r.ctx(), &request{
		Group: group, MessageQueue: &v2.MessageQueue{Topic: r.name}, BatchSize: 32,
		InvisibleDuration: durationpb.New(time.Hour), LongPollingTimeout: durationpb.New(20 * time.Second),
	})
	r.must(err)
}

func (r *rig) checkAnswersMemory() {
	r.t.Helper()
	if held := r.metric("proxy_answers_memory"); held > smallAnswersBudget {
		r.t.Errorf("answers hold %v bytes", held)
	}
}

func TestAFrozenCrowdHarmsNoOtherClient(t *testing.T) {
	testmark.Heavy(t)
	const crowd, large = 40, 1 << 20
	for protocol, freeze := range map[string]func(r *rig, n int){
		"gRPC": func(r *rig, n int) { r.freezeReceive(r.earliestGroup(n)) },
		"classic": func(r *rig, _ int) {
			for c, offset := r.classic(), 0; offset < 8; offset++ {
				c.begin(11, with(pullFields(offset, long), "sysFlag", "6", "subscription", "*"), "")
			}
		},
	} {
		t.Run(protocol, func(t *testing.T) {
			r := smallRig(t)
			t.Parallel()
			healthy := r.neighbour()
			producer, consumer, group := r.classic(), healthy.classic().join("TAG", "*"), healthy.earliestGroup(0)
			for range 8 {
				producer.put(strings.Repeat("x", large))
			}
			for n := range crowd {
				freeze(r, n)
			}
			r.must(r.broker.Await(r.ctx(), "a full budget", func() bool {
				return r.metric("proxy_answers_memory") > smallAnswersBudget/2
			}))
			for offset, size := range []int{100, 1000, 10, large, 100} {
				consumer.put(strings.Repeat("y", size))
				pulled := consumer.records(consumer.begin(11, pullFields(offset, long), "")())
				received := healthy.take(1, &request{Group: group, LongPollingTimeout: durationpb.New(20 * time.Second)})
				if len(pulled[0].Body) != size || len(received[0].GetBody()) != size {
					t.Errorf("message %d has %d and %d bytes", offset, len(pulled[0].Body), len(received[0].GetBody()))
				}
				r.checkAnswersMemory()
			}
			r.must(r.broker.Await(r.ctx(), "closed connections", func() bool { return r.metric("proxy_stalled_connections") > 0 }))
		})
	}
}

func TestTheMessagesOfAClosedConnectionComeAgain(t *testing.T) {
	testmark.Heavy(t)
	const members = 20
	r := smallRig(t)
	t.Parallel()
	group, producer := r.earliestGroup(0), r.classic()
	for range members {
		producer.put(strings.Repeat("x", 1<<20))
	}
	for range members {
		r.freezeReceive(group)
	}
	r.must(r.broker.Await(r.ctx(), "closed connections", func() bool { return r.metric("proxy_stalled_connections") > 0 }))
	closed := int(r.metric("proxy_stalled_connections"))
	for range closed { // The invisible time is an hour.
		r.take(1, &request{Group: group, BatchSize: 1, LongPollingTimeout: durationpb.New(30 * time.Second)})
	}
}

func TestOneLargeMessageReachesManyGroupsWithinTheBudget(t *testing.T) {
	const groups = 24
	plain := bytes.Repeat([]byte("eight by"), 256<<10)
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	if _, err := w.Write(plain); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	for sysFlag, body := range map[string][]byte{"0": plain, "1": packed.Bytes()} {
		t.Run("sysFlag "+sysFlag, func(t *testing.T) {
			if sysFlag == "1" { // Large bodies are decompressed one at a time.
				testmark.Sequential(t)
			}
			r := smallRig(t)
			t.Parallel()
			producer := r.classic()
			producer.call(0, 310, with(producer.sendFields(), "f", sysFlag), string(body))
			var all sync.WaitGroup
			for n := range groups {
				req := &request{Group: r.earliestGroup(n), LongPollingTimeout: durationpb.New(30 * time.Second)}
				all.Go(func() {
					got, err := r.receive(req)
					r.checkAnswersMemory()
					if err != nil || len(got.messages) != 1 || !bytes.Equal(got.messages[0].GetBody(), plain) ||
						got.messages[0].GetSystemProperties().GetDeliveryAttempt() != 1 {
						t.Errorf("group %d gets %d messages: %v, %v", n, len(got.messages), got.GetStatus(), err)
					}
				})
			}
			all.Wait()
			r.awaitMetric("proxy_answers_memory", 0)
		})
	}
}
