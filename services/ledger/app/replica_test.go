package app

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/examples/kv"
	"github.com/tandemlog/tandem/pkg/client/ledger/replica"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// startStore runs a replica of the example store until the test ends.
func startStore(t *testing.T, group []*testNode, purge bool) *kv.Store {
	t.Helper()
	options := replica.Options{Dir: t.TempDir(), Purge: purge, Logger: slog.New(slog.DiscardHandler)}
	store, err := kv.Open(goClient(t, group...), options)
	testkit.Must(t, err)
	ended := make(chan error, 1)
	go func() { ended <- store.Run(t.Context()) }()
	t.Cleanup(func() { <-ended })
	return store
}

func TestAReplicaMakesRoomWhenOnlyTheFollowersAreFull(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	g := newGroup(t, 3, briefStop)
	startAll(g)
	putLarge := func(store *kv.Store, count int) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*testkit.Patience)
		defer cancel()
		for range count {
			_, err := store.Put(ctx, "", "key", strings.Repeat("v", 32<<10))
			testkit.Must(t, err)
		}
	}
	publisher := startStore(t, g, false)
	putLarge(publisher, 60)
	testkit.Must(t, publisher.Snapshot(t.Context()))
	for _, s := range others(g, leader(t, g)) {
		s.awaitCommit(publisher.Status().Committed)
		s.mem.SetQuota(s.mem.Used())
		t.Cleanup(func() { s.mem.SetQuota(0) })
	}
	putLarge(startStore(t, g, true), 20)
}
