package route

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"

	metricnoop "go.opentelemetry.io/otel/metric/noop"
	tracenoop "go.opentelemetry.io/otel/trace/noop"
	"google.golang.org/grpc"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
)

// twoBrokers returns a cluster of two broker groups with these config sync nodes.
func twoBrokers(t *testing.T, a, b []string) *Cluster {
	t.Helper()
	o := Options{Log: slog.New(slog.DiscardHandler), Tracer: tracenoop.NewTracerProvider(), Meter: metricnoop.Meter{}}
	o.Brokers = []Addresses{{Name: "a", ConfigSyncs: a}, {Name: "b", ConfigSyncs: b}}
	for i := range o.Brokers {
		o.Brokers[i].Storages = []string{clienttest.Start(t, clienttest.Options{}).Addr()}
	}
	c, err := New(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// startKeeper is a leading config sync node that knows only when a group has started.
type startKeeper struct {
	configsyncv1.UnimplementedCoordinatorServiceServer
	configsyncv1.UnimplementedConfigAdminServiceServer
	started atomic.Pointer[int64]
}

func (*startKeeper) Status(context.Context, *configsyncv1.StatusRequest) (*configsyncv1.StatusResponse, error) {
	return &configsyncv1.StatusResponse{Open: true}, nil
}

func (k *startKeeper) AlignStart(
	_ context.Context, req *configsyncv1.AlignStartRequest,
) (*configsyncv1.AlignStartResponse, error) {
	k.started.CompareAndSwap(nil, req.StartTimestamp)
	return &configsyncv1.AlignStartResponse{StartTimestamp: k.started.Load()}, nil
}

func (k *startKeeper) serve(t *testing.T) []string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	configsyncv1.RegisterCoordinatorServiceServer(server, k)
	configsyncv1.RegisterConfigAdminServiceServer(server, k)
	go server.Serve(ln)
	t.Cleanup(server.Stop)
	return []string{ln.Addr().String()}
}

func TestAlignStartAsksABrokerGroupWhoseTopicsAreNotKnownYet(t *testing.T) {
	var fresh, slow startKeeper
	slow.started.Store(new(int64(1000)))
	c := twoBrokers(t, fresh.serve(t), slow.serve(t))
	topic := Topic{Name: "orders", QueueDatas: []QueueData{{Broker: c.brokers[0]}}, incompleteErr: errNoAnswer}
	if err := c.AlignConsumeStart(t.Context(), c.brokers[0], topic, "billing"); err != nil {
		t.Fatal(err)
	}
	if at := fresh.started.Load(); at == nil || *at != 1000 {
		t.Error("the group does not start at the time at which it has started elsewhere")
	}
}

func TestAGroupIsAlignedAgainInATopicThatWasDeletedAndCreated(t *testing.T) {
	var later, first startKeeper
	later.started.Store(new(int64(1000)))
	c := twoBrokers(t, later.serve(t), first.serve(t))
	b := c.brokers[0]
	topic := Topic{Name: "orders", QueueDatas: []QueueData{{Broker: b}, {Broker: c.brokers[1]}}}
	if err := c.AlignConsumeStart(t.Context(), b, topic, "billing"); err != nil {
		t.Fatal(err)
	}
	later.started.Store(nil) // the offsets are removed, and the group starts anew at the other broker group
	first.started.Store(new(int64(2000)))
	key := groupTopic{"billing", "orders"}
	kept, _ := b.cachedStartTime(key)
	b.consumeStartTimes.Store(key, cachedStartTime{kept.startedAt, kept.askedAt.Add(-staleAge)})
	if err := c.AlignConsumeStart(t.Context(), b, topic, "billing"); err != nil {
		t.Fatal(err)
	}
	if at := later.started.Load(); at == nil || *at != 2000 {
		t.Error("the group does not start at the time at which it has started anew elsewhere")
	}
}
