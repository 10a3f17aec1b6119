package app

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/services/configsync/internal/accounts"
)

// bePair makes the storage a node of a pair with a witness, whose puts need one slave unless it is alone.
func (f *fakeStorage) bePair(inSync int32, alone bool) {
	f.locked(func() {
		f.elects, f.required, f.inSync, f.witness = true, 1, inSync, &storagev1.WitnessStatus{Alone: alone}
		close(f.changed)
		f.changed = make(chan struct{})
	})
}

func TestAPairLeavesTheAcksOfCopiesToItsStorage(t *testing.T) {
	t.Parallel()
	s, ctx := newSharing(t, 2, plain(2)...), t.Context()
	f := s.storages[0]
	f.bePair(0, false)
	promote(s.storages, 0, 2)
	s.nodes[0].await("epoch 2", func(st *configsyncv1.StatusResponse) bool {
		return st.GetOpen() && st.GetEpoch() == 2
	})
	failed := s.receive(coordinator.Request{}, 0, 1).Messages
	s.is(s.DeadLetter(ctx, "G", "T", failed[0].Handle), coordinator.ErrCopyNotConfirmed)

	f.bePair(0, true)
	s.is(s.DeadLetter(ctx, "G", "T", failed[0].Handle), nil)

	f.bePair(1, false)
	s.is(s.DeadLetter(ctx, "G", "T", failed[1].Handle), nil)
	f.locked(func() {
		if n := len(f.topics["%DLQ%G"]); n != 2 || f.acks != -1 {
			t.Errorf("%d dead letters, the last one with %d acks", n, f.acks)
		}
	})

	// The proxy asks about each classic retry that no slave has.
	f.bePair(0, true)
	held, err := s.ConfirmCopy(ctx, "G", "T", &client.Result{Status: client.StatusOK, Offset: 999, Size: 1}, 0)
	if held || err != nil {
		t.Errorf("a readable copy is held: %v, %v", held, err)
	}
}

func TestAccountsChangeWhileTheMasterOfAPairIsAlone(t *testing.T) {
	k := newKeyed(t)
	nodes, storages := withStorages(t, 2, func(c *Config) {
		c.Rights.Mode, c.Rights.KeyFile, c.StartWait = authz.Enforce, k.file, 100*time.Millisecond
	})
	storages[0].bePair(1, false)
	nodes[0].start()
	nodes[1].start()
	promote(storages, 0, 1)
	k.change(nodes[0], creation("app", false), pubOnOrders("app", true))
	nodes[1].halt()
	storages[0].bePair(0, false)
	k.refused(nodes[0], accounts.ErrNotConfirmed, pubOnOrders("app", false))
	storages[0].bePair(0, true)
	k.change(nodes[0], pubOnOrders("app", true))
	k.change(nodes[0], pubOnOrders("app", false))
	haveAccounts(t, "app:0", nodes[0], nodes[1].start())
}
