package client_test

import (
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

func TestAStorageOfAnotherGroupIsNeverUsed(t *testing.T) {
	t.Parallel()
	for _, at := range []int{0, 2} {
		master, slave := clienttest.Start(t, clienttest.Options{}), clienttest.Start(t, clienttest.Options{Slave: true})
		other := clienttest.Start(t, clienttest.Options{Epoch: 9})
		other.OnStatus(func(s *storagev1.StatusResponse) { s.BrokerName = "broker-b" })
		all := []*clienttest.Storage{other, master, slave}
		if at > 0 {
			all = []*clienttest.Storage{master, slave, other}
		}
		c, ctx := dial(t, client.Options{}, all...), within(t, time.Minute)
		if _, err := c.Producer(client.ProducerOptions{}).Put(ctx, message(1)); err != nil || len(bodies(master)) != 1 {
			t.Fatalf("%v; the master has %v", err, bodies(master))
		}
		master.Stop()
		_, err := c.Producer(client.ProducerOptions{Resend: true, RetryFor: 200 * time.Millisecond}).Put(ctx, message(2))
		if errdefs.ReasonOf(err) != "OUTCOME_UNKNOWN" && errdefs.ClassOf(err) != errdefs.Unavailable &&
			errdefs.ClassOf(err) != errdefs.DeadlineExceeded || len(bodies(other)) > 0 {
			t.Errorf("%v; the other group has %v", err, bodies(other))
		}
		if _, err := c.FindMaster(ctx); err == nil || !strings.Contains(err.Error(), "belongs to broker-b") {
			t.Errorf("FindMaster: %v", err)
		}
		slave.Stop()
		resp, refusal := c.Reader().Get(ctx, &client.GetRequest{Topic: message(1).GetTopic()})
		if errdefs.ClassOf(refusal) != errdefs.Unavailable && errdefs.ClassOf(refusal) != errdefs.DeadlineExceeded {
			t.Errorf("read from the other group: %v: %v", resp, refusal)
		}
		admin, err := c.Admin(other.Addr())
		if err == nil {
			_, err = admin.ListQueues(ctx, "")
		}
		if err != nil {
			t.Errorf("its admin: %v", err)
		}
	}
}

// A slave names its upstream also where that refuses it.
func TestTheOnlyAddressNamesAMasterOfAnotherGroup(t *testing.T) {
	t.Parallel()
	for name, differ := range map[string]func(*storagev1.StatusResponse){
		"another name": func(s *storagev1.StatusResponse) { s.BrokerName = "broker-b" },
		"another log":  func(s *storagev1.StatusResponse) { s.LogId = 2 },
	} {
		slave, other := clienttest.Start(t, clienttest.Options{Slave: true}), clienttest.Start(t, clienttest.Options{})
		slave.SetMaster(false, other.Addr())
		slave.OnStatus(func(s *storagev1.StatusResponse) { s.LogId = 1 })
		other.OnStatus(differ)
		c, ctx := dial(t, client.Options{}, slave), within(t, time.Minute)
		_, err := c.Producer(client.ProducerOptions{RetryFor: -1}).Put(ctx, message(1))
		if errdefs.ReasonOf(err) != "NO_OPEN_MASTER" || len(bodies(other)) > 0 {
			t.Errorf("%s: %v; the other group has %v", name, err, bodies(other))
		}
		if _, err := c.FindMaster(ctx); err == nil || !strings.Contains(err.Error(), other.Addr()+" is not used") {
			t.Errorf("%s: FindMaster: %v", name, err)
		}
	}
}
