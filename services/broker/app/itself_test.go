package app

import (
	"slices"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/internal/datapath/inprocess"
)

// Behind a port mapping, nothing on the broker's own machine listens at the addresses that it advertises.
func TestABrokerNeedsNoSocketAtItsAdvertisedAddresses(t *testing.T) {
	t.Parallel()
	storageAddr, syncAddr := servicetest.FreeAddr(t), servicetest.FreeAddr(t)
	r := startReadRig(t, true, "storage.advertise="+storageAddr, "configsync.advertise="+syncAddr)
	c, err := coordinator.Dial(coordinator.Options{
		Storage: client.Options{Addresses: []string{storageAddr}}, Config: config.Options{Addresses: []string{syncAddr}},
	})
	r.must(err)
	defer c.Close()
	r.store(1)
	consumer := consuming{readRig: r, Client: consume.NewClient(nil, c)}
	if _, what := consumer.lease("g", "orders", 1); !slices.Equal(what, []string{"0/1"}) {
		t.Errorf("leased %v", what)
	}
}

func TestATransactionEndsAlikeInBothWays(t *testing.T) {
	withEachConsumer(t, func(t *testing.T, c consuming) {
		c.store(1)
		nodes, err := client.Dial(c.bounded(), client.Options{
			Addresses: []string{c.cfg.Storage.Advertise}, InProcess: inprocess.TransactionStorageFinder(nil),
		})
		c.must(err)
		defer nodes.Close()
		producer := nodes.Producer(client.ProducerOptions{})
		half, err := producer.Put(c.bounded(), client.AsHalf(orderOf(1), "producers"))
		c.must(err)
		err = producer.End(c.bounded(), &client.Ending{TransactionId: half.GetTransactionId()})
		if e := errdefs.As(err); e == nil || e.Field != "outcome" {
			t.Errorf("an end without an outcome: %v", err)
		}
		ending := &client.Ending{TransactionId: half.GetTransactionId(), ProducerGroup: "producers", Outcome: commit}
		c.must(producer.End(c.bounded(), ending))
		if _, what := c.lease("g", "orders", 2); !slices.Equal(what, []string{"0/1", "1/1"}) {
			t.Errorf("leased %v", what)
		}
	})
}
