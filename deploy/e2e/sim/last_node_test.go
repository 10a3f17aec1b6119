package sim

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

var (
	markedBody    = regexp.MustCompile(`<[a-z]{4,}>`)
	offsetInReply = regexp.MustCompile(`"(?:offset|nextBeginOffset)":"(\d+)"`)
)

// store sends a message to the first queue of the topic, and reports whether it is confirmed.
func (s *stage) store(body string) bool {
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Second)
	defer cancel()
	r, err := s.storage.Producer(client.ProducerOptions{}).
		Put(ctx, &client.Message{Topic: "orders", QueueId: new(int32(0)), Body: []byte(body)})
	return err == nil && r.GetStatus() == client.StatusOK
}

// receiveOnce connects as a gRPC consumer, and acknowledges what it gets.
func (s *stage) receiveOnce(proxy *world.Machine, name string) (bodies []string) {
	dialer, err := grpcx.NewDialer(grpcx.ClientOptions{Network: network.New(s.clients.NewSockets())})
	s.check(err)
	conn, err := dialer.Dial(proxy.Address(world.ProxyPort))
	s.check(err)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(s.t.Context(), "x-mq-client-id", name),
		4*time.Second)
	defer cancel()
	service, group, topic := v2.NewMessagingServiceClient(conn), &v2.Resource{Name: name}, &v2.Resource{Name: "orders"}
	stream, err := service.ReceiveMessage(ctx, &v2.ReceiveMessageRequest{
		Group: group, MessageQueue: &v2.MessageQueue{Topic: topic}, BatchSize: 32,
		FilterExpression:  &v2.FilterExpression{Type: v2.FilterType_TAG, Expression: "*"},
		InvisibleDuration: durationpb.New(10 * time.Second), LongPollingTimeout: durationpb.New(time.Second),
	})
	for err == nil {
		var part *v2.ReceiveMessageResponse
		if part, err = stream.Recv(); part.GetMessage() != nil {
			bodies = append(bodies, string(part.GetMessage().GetBody()))
			_, err = service.AckMessage(ctx, &v2.AckMessageRequest{Group: group, Topic: topic, Entries: []*v2.AckMessageEntry{
				{ReceiptHandle: part.GetMessage().GetSystemProperties().GetReceiptHandle()},
			}})
		}
	}
	return bodies
}

// pullOnce connects as a classic consumer, pulls at its group's offset, and commits what it gets.
func (s *stage) pullOnce(proxy *world.Machine, group string) []string {
	if !s.namesRunningProxy(proxy) {
		return nil
	}
	conn, err := s.clients.NewSockets().Dial(s.t.Context(), "tcp", proxy.Address(world.ProxyPort))
	s.check(err)
	defer conn.Close()
	queue := `"consumerGroup":"` + group + `","topic":"orders","queueId":"0"`
	header, _ := classicCall(conn, 14, queue, "")
	offset := offsetInReply.FindSubmatch(header)
	if offset == nil {
		return nil
	}
	header, records := classicCall(conn, 11, fmt.Sprintf(`%s,"queueOffset":"%s","maxMsgNums":"32","subscription":"*",`+
		`"sysFlag":"4","commitOffset":"0","suspendTimeoutMillis":"0","subVersion":"0"`, queue, offset[1]), "")
	if next := offsetInReply.FindSubmatch(header); next != nil {
		classicCall(conn, 15, fmt.Sprintf(`%s,"commitOffset":"%s"`, queue, next[1]), "")
	}
	return markedBody.FindAllString(string(records), -1)
}

func (s *stage) namesRunningProxy(asked *world.Machine) bool {
	named := s.routeAt(asked, "orders").address
	return slices.ContainsFunc(s.world.Proxies, func(m *world.Machine) bool {
		return m.Address(world.ProxyPort) == named && m.Services[0].Running()
	})
}

// consume has a gRPC group and a classic group read until each has got a message, and returns all that they have got.
func (s *stage) consume(proxy *world.Machine, groups, want string) (all []string) {
	s.t.Helper()
	for i, read := range []func(*world.Machine, string) []string{s.receiveOnce, s.pullOnce} {
		group := groups + []string{"-grpc", "-classic"}[i]
		s.await(group+" gets "+want, func() bool {
			got := read(proxy, group)
			all = append(all, got...)
			return slices.Contains(got, want)
		})
	}
	return all
}

// lastNode is a scene in which one node of a broker group is left, and one proxy.
type lastNode struct {
	layout                    string
	form                      world.Form
	master, silent, restarted bool
}

func (l lastNode) play(s *stage) {
	survivor := s.slaves[0]
	if l.master {
		survivor = s.master
	}
	proxy := survivor
	if l.form == world.Services {
		proxy = s.world.Proxies[0]
	}
	store := func(body string) { s.await(body+" is confirmed", func() bool { return s.store(body) }) }
	s.check(topicChange.make(s))
	store("<first>")
	s.consume(proxy, "running", "<first>")
	store("<backlog>")
	time.Sleep(6 * time.Second) // The proxies learn of each other.
	var starts []func()
	for _, m := range s.world.Machines {
		switch {
		case m == survivor, m == proxy:
		case l.silent:
			starts = append(starts, m.PowerOff(memfs.OnlySynced))
		default:
			starts = append(starts, each(m.Services, (*world.Service).Kill)...)
		}
	}
	if s.store("<unconfirmed>") {
		s.t.Fatal("the last node confirms a message")
	}
	time.Sleep(20 * time.Second) // The proxy has drawn its conclusions.
	if l.restarted {
		inTurn(each(survivor.Services, (*world.Service).Kill)...)()
		if proxy != survivor {
			proxy.Services[0].Kill()()
		}
	}
	for _, groups := range []string{"running", "new"} {
		if got := s.consume(proxy, groups, "<backlog>"); slices.Contains(got, "<unconfirmed>") {
			s.t.Errorf("the %s groups get %v", groups, got)
		}
	}
	s.await("the proxy is ready", func() bool { return s.ready(proxy) })
	inTurn(starts...)()
	store("<later>")
	s.consume(proxy, "running", "<later>")
	s.consume(proxy, "new", "<later>")
}

func TestTheLastNodeServesItsConsumers(t *testing.T) {
	scenes := []lastNode{
		{layout: "witness", form: world.Brokers, master: true},
		{layout: "witness", form: world.Brokers, silent: true},
	}
	if !testing.Short() {
		scenes = append(scenes, lastNode{layout: "async", form: world.Brokers, silent: true})
		for i := range 16 { // Each combination is played in one of the layouts.
			layout := []string{"witness", "3", "5"}[i%3]
			scenes = append(scenes, lastNode{layout, world.Forms()[i&1], i&2 != 0, i&4 != 0, i&8 != 0})
		}
	}
	for _, l := range scenes {
		t.Run(fmt.Sprintf("%+v", l), func(t *testing.T) { onStage(t, l.layout, l.form, l.play) })
	}
}

func TestTheLastNodeServesWithOnlyAPartOfTheNewEpoch(t *testing.T) {
	for service, name := range []string{"the log is older", "the offsets are older"} {
		t.Run(name, func(t *testing.T) {
			onStage(t, "3", world.Services, func(s *stage) {
				survivor, proxy := s.slaves[0], s.world.Proxies[0]
				others := slices.Concat(s.master.Services, s.slaves[1].Services)
				store := func(body string) { s.await(body+" is confirmed", func() bool { return s.store(body) }) }
				s.check(topicChange.make(s))
				store("<first>")
				s.consume(proxy, "running", "<first>")
				store("<backlog>")
				time.Sleep(changeSpread)
				startService := survivor.Services[service].Kill()
				inTurn(each(s.master.Services, (*world.Service).Kill)...)()
				store("<newer>")
				time.Sleep(2 * changeSpread)
				startOthers := inTurn(each(others, (*world.Service).Kill)...)
				startService()
				s.consume(proxy, "running", "<backlog>")
				s.consume(proxy, "new", "<backlog>")
				startOthers()
				store("<later>")
				s.consume(proxy, "running", "<later>")
				s.consume(proxy, "new", "<later>")
			})
		})
	}
}

func TestAnIsolatedProxySendsItsClientsOn(t *testing.T) {
	for layout, form := range map[string]world.Form{
		"witness": world.Brokers, "3": world.Brokers, "async": world.Brokers, "sync": world.Services,
	} {
		t.Run(layout, func(t *testing.T) {
			onStage(t, layout, form, func(s *stage) {
				s.check(topicChange.make(s))
				time.Sleep(6 * time.Second)
				proxy, other := s.world.Proxies[0], s.world.Proxies[1]
				if layout == "async" { // Its master goes on by itself.
					proxy, other = other, proxy
				}
				var heals []func()
				for _, m := range s.world.Machines {
					if m != proxy {
						heals = append(heals, cutBothWays(proxy)(m.Host))
					}
				}
				for range 2 { // The second client comes after the first one was sent on.
					conn, err := s.clients.NewSockets().Dial(s.t.Context(), "tcp", proxy.Address(world.ProxyPort))
					s.check(err)
					defer conn.Close()
					classicCall(conn, 105, `"topic":"%RETRY%billing"`, "") // A producer may keep its connection.
					late := time.AfterFunc(45*time.Second, func() { conn.Close() })
					if io.Copy(io.Discard, conn); !late.Stop() {
						t.Fatal("a classic client keeps its connection")
					}
					if s.ready(proxy) || !s.ready(other) {
						t.Error("gRPC clients must be refused by this proxy, and only by this one")
					}
				}
				inTurn(heals...)()
				s.await("the proxy is back", func() bool { return s.ready(proxy) })
			})
		})
	}
}

// sendAsGRPCClient sends one message on a connection, and returns the call's error. It ignores the send's status.
func (s *stage) sendAsGRPCClient(conn grpc.ClientConnInterface, id string) error {
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(s.t.Context(), "x-mq-client-id", id), time.Second)
	defer cancel()
	_, err := v2.NewMessagingServiceClient(conn).SendMessage(ctx, &v2.SendMessageRequest{Messages: []*v2.Message{{
		Topic: &v2.Resource{Name: "orders"}, Body: []byte("body"),
		SystemProperties: &v2.SystemProperties{MessageId: "01", MessageType: v2.MessageType_NORMAL},
	}}})
	return err
}

// The producer may have lost 20 s at a silent proxy already, so it must not wait for the next round.
func TestAnIsolatedProxySendsANewProducerOnAtOnce(t *testing.T) {
	onStage(t, "3", world.Brokers, func(s *stage) {
		s.check(topicChange.make(s))
		time.Sleep(6 * time.Second)
		proxy := s.slaves[0]
		for _, m := range s.world.Machines {
			if m != proxy {
				cutBothWays(proxy)(m.Host)
			}
		}
		s.await("the first round begins", func() bool { return !s.ready(proxy) })
		s.await("the first round ends", func() bool { return s.ready(proxy) })
		dialer, err := grpcx.NewDialer(grpcx.ClientOptions{Network: network.New(s.clients.NewSockets())})
		s.check(err)
		connect := func() *grpc.ClientConn {
			conn, err := dialer.Dial(proxy.Address(world.ProxyPort))
			s.check(err)
			_, err = healthpb.NewHealthClient(conn).Check(s.t.Context(), &healthpb.HealthCheckRequest{})
			s.check(err)
			return conn
		}
		staysFor := func(conn *grpc.ClientConn, d time.Duration) bool {
			ctx, cancel := context.WithTimeout(s.t.Context(), d)
			defer cancel()
			return !conn.WaitForStateChange(ctx, connectivity.Ready)
		}
		bystander, producer := connect(), connect()
		defer bystander.Close()
		defer producer.Close()
		s.check(s.sendAsGRPCClient(producer, "new"))
		if staysFor(producer, 3*time.Second) || s.ready(proxy) {
			t.Fatal("the producer keeps its connection, or can connect again at once")
		}
		s.await("the producer may return", func() bool { return s.ready(proxy) })
		returned := connect()
		defer returned.Close()
		s.check(s.sendAsGRPCClient(returned, "new"))
		if !staysFor(returned, 12*time.Second) || !staysFor(bystander, 0) {
			t.Error("a producer that has found no other proxy, or another client, has lost its connection")
		}
	})
}

// The proxies prefer the slave with the lower id. If its disk hangs, they must go on to the other one.
func TestConsumersLeaveASlaveWhoseDiskHangs(t *testing.T) {
	onStage(t, "3", world.Brokers, func(s *stage) {
		hanging, sound := s.slaves[0], s.slaves[1]
		s.check(topicChange.make(s))
		s.await("the first message is confirmed", func() bool { return s.store("<first>") })
		s.consume(sound, "running", "<first>")
		s.await("the backlog is confirmed", func() bool { return s.store("<backlog>") })
		s.await("all nodes have flushed the same log, and saved the offset of the gRPC group", func() bool {
			offsets, _ := s.tables.Offsets().Query(s.t.Context(), "running-grpc", "orders")
			ends := map[int64]bool{}
			for _, n := range s.cluster.Status(s.t.Context()).Brokers[0].Storages {
				marks := n.Status.GetWatermarks()
				ends[marks.GetReadableOffset()], ends[marks.GetFlushedOffset()] = true, true
			}
			return len(ends) == 1 && slices.ContainsFunc(offsets, func(o *config.HeldOffset) bool { return o.GetOffset() > 0 })
		})
		s.awaitHealth()
		defer hanging.Services[0].HangDisk()()
		s.master.PowerOff(memfs.OnlySynced)
		s.consume(sound, "running", "<backlog>")
	})
}
