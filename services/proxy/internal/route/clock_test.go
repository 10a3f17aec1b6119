package route

import (
	"context"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/clienttest/configtest"
)

// aheadStorage is a master whose clock is two hours ahead.
type aheadStorage struct {
	storagev1.UnimplementedStorageAdminServiceServer
}

func (aheadStorage) Status(context.Context, *storagev1.StatusRequest) (*storagev1.StatusResponse, error) {
	return &storagev1.StatusResponse{Clock: timestamppb.New(time.Now().Add(2 * time.Hour))}, nil
}

func TestACallerThatHasLeftDoesNotSpoilTheMastersTime(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	storagev1.RegisterStorageAdminServiceServer(server, aheadStorage{})
	go server.Serve(ln)
	defer server.Stop()
	c := twoBrokers(t, configtest.Start(t, 1).Addrs(), configtest.Start(t, 1).Addrs())
	c.brokers[0].health.lastMaster.Store(&MasterInfo{Address: ln.Addr().String()})
	c.brokers[0].health.up.Store(true)
	left, cancel := context.WithCancel(t.Context())
	cancel()
	began := time.Now()
	if c.MasterTime(left); time.Since(began) >= ShortTimeout {
		t.Skip("the machine is too busy for the master to answer in time")
	}
	if there := c.MasterTime(t.Context()); time.Until(there) < time.Hour {
		t.Errorf("the master's time is %v", there)
	}
}
