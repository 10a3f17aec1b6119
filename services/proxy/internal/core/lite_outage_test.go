package core

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/test/bufconn"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// liteWorld is a core and a member before a broker group in memory. Each lite topic there always has a message, whose
// handle is the name. While the master is away, a stand-in takes changes and forgets them.
type liteWorld struct {
	configsyncv1.UnimplementedCoordinatorServiceServer
	configsyncv1.UnimplementedConfigAdminServiceServer
	configsyncv1.UnimplementedSubscriptionGroupServiceServer
	configsyncv1.UnimplementedTopicServiceServer
	consume.Client
	network.Sockets

	t        *testing.T
	core     *Core
	broker   *route.Broker
	topic    route.Topic
	member   *LiteMember
	listener *bufconn.Listener
	isAway   atomic.Bool
	wait     time.Duration // of a receive
	// meanwhile is called once, between the next lease and its answer.
	meanwhile func()

	mu      sync.Mutex
	names   map[string]bool // the member's lite topics at the master
	added   []string        // the names of all additions
	changes uint64
}

type liteStorage struct {
	storagev1.UnimplementedStorageAdminServiceServer
	isAway *atomic.Bool
}

func (s liteStorage) Status(context.Context, *storagev1.StatusRequest) (*storagev1.StatusResponse, error) {
	return &storagev1.StatusResponse{BrokerName: "b", Role: storagev1.Role_ROLE_SYNC_MASTER, Open: !s.isAway.Load()}, nil
}

// inLiteWorld runs f with a member that has listed the lite topics x and y of a parent in so many broker groups.
func inLiteWorld(t *testing.T, shares int, f func(*liteWorld)) {
	synctest.Test(t, func(t *testing.T) {
		w := &liteWorld{t: t, listener: bufconn.Listen(1 << 16), names: map[string]bool{"x": true, "y": true}}
		server := grpc.NewServer(grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime: time.Second, PermitWithoutStream: true,
		}))
		configsyncv1.RegisterCoordinatorServiceServer(server, w)
		configsyncv1.RegisterConfigAdminServiceServer(server, w)
		configsyncv1.RegisterSubscriptionGroupServiceServer(server, w)
		configsyncv1.RegisterTopicServiceServer(server, w)
		storagev1.RegisterStorageAdminServiceServer(server, liteStorage{isAway: &w.isAway})
		log, addrs := slog.New(slog.DiscardHandler), []string{"127.0.0.1:1"}
		cluster, err := route.New(t.Context(), route.Options{
			Brokers: []route.Addresses{{Name: "b", Storages: addrs, ConfigSyncs: addrs}},
			Network: network.New(w), Log: log, Meter: noop.Meter{},
		})
		if err != nil {
			t.Fatal(err)
		}
		w.core, w.broker = New(Options{Log: log, Meter: noop.Meter{}}, cluster), cluster.Broker("b")
		w.broker.Consumer, w.topic.QueueDatas =
			w, slices.Repeat([]route.QueueData{{Broker: w.broker}}, shares)
		w.member = NewLiteMember(Subscription{"g", "t"}, "c", nil)
		w.member.apply(&coordinator.LiteChange{Add: []string{"x", "y"}, Replace: true}, time.Now())
		var all sync.WaitGroup
		all.Go(func() { server.Serve(w.listener) })
		all.Go(func() { cluster.Run(t.Context()) })
		t.Cleanup(func() { cluster.Close(); server.Stop(); all.Wait() })
		synctest.Wait()
		f(w)
	})
}

func (w *liteWorld) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	return w.listener.DialContext(ctx)
}

func (w *liteWorld) LiteMember(context.Context, Subscription) *LiteMember { return w.member }

func (*liteWorld) Status(context.Context, *configsyncv1.StatusRequest) (*configsyncv1.StatusResponse, error) {
	return &configsyncv1.StatusResponse{BrokerName: "b", Master: true, Open: true, Epoch: 1}, nil
}

func (*liteWorld) GetTopic(context.Context, *configsyncv1.GetTopicRequest) (*configsyncv1.GetTopicResponse, error) {
	return &configsyncv1.GetTopicResponse{Topic: &config.Topic{Name: "t", ReadQueues: 1, WriteQueues: 1}}, nil
}

func (*liteWorld) GetSubscriptionGroup(
	context.Context, *configsyncv1.GetSubscriptionGroupRequest,
) (*configsyncv1.GetSubscriptionGroupResponse, error) {
	group := &config.Group{Name: "g", Attributes: map[string]string{rocketmq.AttributeLiteParent: "t"}}
	return &configsyncv1.GetSubscriptionGroupResponse{Group: group}, nil
}

func (w *liteWorld) SyncLite(_ context.Context, change *coordinator.LiteChange) (*coordinator.LiteResult, error) {
	if w.isAway.Load() {
		return &coordinator.LiteResult{}, nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.names, func(name string, _ bool) bool {
		return change.GetReplace() || slices.Contains(change.GetRemove(), name)
	})
	w.added = append(w.added, change.GetAdd()...)
	for _, name := range change.GetAdd() {
		w.names[name] = true
	}
	if change.GetAsked() {
		w.changes++
	}
	return &coordinator.LiteResult{Token: 7<<32 + w.changes}, nil
}

func (w *liteWorld) Receive(_ context.Context, req coordinator.Request) (*coordinator.Batch, error) {
	batch := &coordinator.Batch{}
	req.Memory.Widen(0, 1)
	w.mu.Lock()
	for _, name := range slices.Sorted(maps.Keys(w.names)) {
		batch.Messages = append(batch.Messages, coordinator.Delivery{Handle: name})
	}
	w.mu.Unlock()
	if f := w.meanwhile; f != nil {
		w.meanwhile = nil
		f()
	}
	<-time.After(time.Millisecond)
	return batch, nil
}

// setAway lets the master leave or return, and waits until the proxy takes the group for gone, or for back.
func (w *liteWorld) setAway(away bool) {
	w.isAway.Store(away)
	for w.broker.InLongOutage() != away {
		<-time.After(time.Second)
	}
	<-time.After(time.Millisecond)
}

// receive returns the lite topics that a receive gets. isKnown says that the client is known as a lite consumer.
func (w *liteWorld) receive(isKnown bool) (names string) {
	terms := Terms{Subscription: w.member.Subscription, Copies: w}
	if isKnown {
		terms.Lite, terms.Copies = w.member, nil
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	batch, err := (&receive{c: w.core, terms: terms, topic: w.topic, memory: testMemory()}).at(ctx, w.broker, w.wait)
	if err != nil {
		if !errors.Is(err, ErrNoMessage) {
			w.t.Errorf("the receive fails: %v", err)
		}
		return ""
	}
	for _, d := range batch.Messages {
		names += d.Handle
	}
	return names
}

func TestAReceiveThatAnOutageHasOvertakenGetsNoLiteTopicThatWasGivenUp(t *testing.T) {
	for _, isKnown := range []bool{true, false} {
		inLiteWorld(t, 2, func(w *liteWorld) {
			w.meanwhile = func() {
				w.setAway(true)
				w.setAway(false)
				w.member.apply(&coordinator.LiteChange{Add: []string{"y"}, Replace: true}, time.Now())
				w.receive(isKnown) // it renews the broker group
			}
			if got := w.receive(isKnown); got != "y" {
				t.Errorf("known as a lite consumer: %v; it gets %q, want y", isKnown, got)
			}
		})
	}
}

func TestAReceiveThatHasBegunAtAStandInGetsNoLiteTopicThatWasGivenUp(t *testing.T) {
	inLiteWorld(t, 1, func(w *liteWorld) {
		w.isAway.Store(true)
		w.member.apply(&coordinator.LiteChange{Add: []string{"y"}, Replace: true}, time.Now())
		w.meanwhile = func() {
			w.isAway.Store(false)
			w.receive(true) // it repeats the copy at the master
		}
		if got := w.receive(true); got != "y" {
			t.Errorf("it gets %q, want y", got)
		}
	})
}

func TestAReceiveAtABrokerGroupThatIsGoneLeavesTheCopyToTheOthers(t *testing.T) {
	inLiteWorld(t, 2, func(w *liteWorld) {
		w.setAway(true)
		<-time.After(time.Second)
		clear(w.names) // a stand-in serves no lite topics
		got, repeated := w.receive(true), w.member.repetition()
		if got != "" || len(repeated.GetAdd()) != 2 || !repeated.GetReplace() {
			t.Errorf("it gets %q, and would repeat %v at another broker group", got, repeated)
		}
		w.wait = time.Hour // beyond the deadline
		w.receive(true)

		w.names["y"] = true
		time.AfterFunc(time.Second, func() { w.isAway.Store(false) })
		w.meanwhile = func() { w.wait = 0 }
		if got := w.receive(true); got != "" || w.wait != 0 {
			t.Errorf("it gets %q; it has asked the returning group: %v", got, w.wait == 0)
		}
	})
}

// sync passes a change of the client on.
func (w *liteWorld) sync(change *coordinator.LiteChange) {
	testkit.Must(w.t, w.core.SyncLite(w.t.Context(), w.member, change))
}

func TestAListUndoesNoUnsubscriptionThatHasOvertakenItAtANewCopy(t *testing.T) {
	inLiteWorld(t, 1, func(w *liteWorld) {
		w.member = NewLiteMember(Subscription{"g", "t"}, "c", nil)
		w.sync(&coordinator.LiteChange{Remove: []string{"x"}, Asked: true})
		w.sync(&coordinator.LiteChange{Add: []string{"x", "y"}, Replace: true})
		if got := w.receive(true); got != "y" {
			t.Errorf("it gets %q, want y", got)
		}
		<-time.After(overtakeTime)
		w.sync(&coordinator.LiteChange{Add: []string{"x", "y"}, Replace: true})
		if got := w.receive(true); got != "xy" {
			t.Errorf("after a later list it gets %q, want xy", got)
		}
	})
}

// The late subscription would take the lite topic from the member to which this one has lost it meanwhile.
func TestAListOverrulesABacklogBeforeThatIsDelivered(t *testing.T) {
	inLiteWorld(t, 1, func(w *liteWorld) {
		w.sync(&coordinator.LiteChange{Add: []string{"lost"}, Asked: true}) // No answer of this master is safe.
		<-time.After(2 * overtakeTime)
		w.added = nil
		w.sync(&coordinator.LiteChange{Add: []string{"own"}, Replace: true})
		if slices.Contains(w.added, "lost") {
			t.Errorf("the coordinator has got %v", w.added)
		}
	})
}

// The coordinator trusts any copy again 90 s after a removal, which this copy may have missed.
func TestChangesKeepNoCopyThatNoListRenews(t *testing.T) {
	inLiteWorld(t, 1, func(w *liteWorld) {
		w.member = NewLiteMember(Subscription{"g", "t"}, "c", nil)
		for _, name := range []string{"old", "later", "new"} {
			<-time.After(copyTime * 2 / 3)
			w.sync(&coordinator.LiteChange{Add: []string{name}, Asked: true})
		}
		if got := w.member.repetition().GetAdd(); slices.Contains(got, "old") || !slices.Contains(got, "new") {
			t.Errorf("it repeats %q", got)
		}
	})
}
