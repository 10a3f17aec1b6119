package route

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	metricnoop "go.opentelemetry.io/otel/metric/noop"
	tracenoop "go.opentelemetry.io/otel/trace/noop"
	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest/configtest"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
)

// coldStorage is a master whose reads wait until their callers give up.
type coldStorage struct {
	storagev1.UnimplementedMessageServiceServer
	storagev1.UnimplementedStorageAdminServiceServer
	storagev1.UnimplementedDeliveryServiceServer
	reading chan struct{}
}

func (*coldStorage) Status(context.Context, *storagev1.StatusRequest) (*storagev1.StatusResponse, error) {
	return &storagev1.StatusResponse{Role: storagev1.Role_ROLE_ASYNC_MASTER, Open: true}, nil
}

func (s *coldStorage) Get(ctx context.Context, _ *storagev1.GetRequest) (*storagev1.GetResponse, error) {
	s.reading <- struct{}{}
	<-ctx.Done()
	return nil, ctx.Err()
}

func (*coldStorage) EndTransaction(context.Context, *client.Ending) (*storagev1.EndTransactionResponse, error) {
	return &storagev1.EndTransactionResponse{}, nil
}

func TestReadsThatWaitHoldUpNoProducer(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	storage, server := &coldStorage{reading: make(chan struct{}, 1)}, grpc.NewServer(grpc.MaxConcurrentStreams(1))
	storagev1.RegisterMessageServiceServer(server, storage)
	storagev1.RegisterStorageAdminServiceServer(server, storage)
	storagev1.RegisterDeliveryServiceServer(server, storage)
	go server.Serve(ln)
	defer server.Stop()
	o := Options{Log: slog.New(slog.DiscardHandler), Tracer: tracenoop.NewTracerProvider(), Meter: metricnoop.Meter{}}
	o.Brokers = []Addresses{{Name: "a", Storages: []string{ln.Addr().String()}}}
	o.Brokers[0].ConfigSyncs = configtest.Start(t, 1).Addrs()
	c, err := New(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var reader sync.WaitGroup
	defer reader.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	b := c.brokers[0]
	reader.Go(func() {
		_, _ = b.Consumer.ReadUnbuffered(ctx, new(coordinator.Serving), new(storagev1.GetRequest), consume.Padding{})
	})
	select {
	case <-storage.reading:
	case <-ctx.Done():
		t.Fatal("the read has not reached the storage")
	}
	if err := b.TxAndRecallClient.End(ctx, new(client.Ending)); err != nil {
		t.Errorf("while reads have all streams of their connection, a transaction ends with %v", err)
	}
}
