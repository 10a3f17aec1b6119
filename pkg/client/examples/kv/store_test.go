//go:build unix

package kv_test

import (
	"context"
	"errors"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/examples/kv"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/client/ledger/replica"
	"github.com/tandemlog/tandem/services/ledger/ledgertest"
)

// start runs a replica until the test ends.
func start(t *testing.T, client *ledger.Client) *kv.Store {
	store, err := kv.Open(client, replica.Options{Dir: t.TempDir(), Purge: true})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- store.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	return store
}

func TestStore(t *testing.T) {
	t.Parallel()
	ctx, client := t.Context(), ledgertest.Start(t)
	first := start(t, client)
	id, err := first.NewID(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if previous, err := first.Swap(ctx, id, "owner", "", "first"); previous != "" || err != nil {
		t.Fatal(previous, err)
	}
	if err := first.Snapshot(ctx); err != nil { // It purges the command.
		t.Fatal(err)
	}

	second := start(t, client) // It starts from the snapshot in the log.
	if value, err := second.Get(ctx, "owner"); value != "first" || err != nil {
		t.Fatal(value, err)
	}
	if previous, err := second.Swap(ctx, id, "owner", "", "first"); previous != "" || err != nil {
		t.Fatal("a retry must get the first result:", previous, err)
	}
	if previous, err := second.Swap(ctx, "", "owner", "", "second"); previous != "first" || err != nil {
		t.Fatal("a new command must find the owner:", previous, err)
	}
}
