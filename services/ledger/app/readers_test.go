package app

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit"
)

var errRead = errors.New("the entry was read")

// readUpTo follows the log from a position until an entry has the body.
func readUpTo(t *testing.T, c *ledger.Client, p *ledger.Position, how ledger.Consistency, body string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	err := c.Tail(ctx, ledger.TailOptions{Position: p, Consistency: how}, func(e *ledger.Entry) error {
		if p.Next != e.GetIndex()+1 {
			t.Errorf("the position is %+v at entry %d", p, e.GetIndex())
		}
		if string(e.GetBody()) == body {
			return errRead
		}
		return nil
	})
	if errors.Is(err, errRead) {
		return nil
	}
	return err
}

func wantChanged(t *testing.T, err error, text string) {
	t.Helper()
	if !errors.Is(err, ledger.ErrGenerationChanged) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

// TestTailsLeaveAFullDisk: the node ends the stream for a client of any language, and the Go client goes on elsewhere.
// A tail at a healthy node is left alone.
func TestTailsLeaveAFullDisk(t *testing.T) {
	t.Parallel()
	g, _ := withSteadySpares(t, 0)
	c, l := newClient(t), leader(t, g)
	full, healthy := others(g, l)[0], others(g, l)[1]
	full.awaitCommit(c.put(g, "x").GetIndex())
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	full.mem.SetQuota(full.mem.Used())
	defer full.mem.SetQuota(0)
	c.putLarge(g, 12)
	next := c.put(g, "after").GetIndex() + 1
	request := &ledgerv1.TailRequest{Index: next, Consistency: ledger.Local}
	idle, err := healthy.ledger().Tail(ctx, request)
	testkit.Must(t, err)
	stuck, err := full.ledger().Tail(ctx, request)
	testkit.Must(t, err)
	testkit.Must(t, readUpTo(t, goClient(t, full, healthy, l), &ledger.Position{}, ledger.Local, "after"))
	_, err = stuck.Recv()
	wantReason(t, "a tail at a full disk", err, "MEMBER_BEHIND")
	c.put(g, "last")
	if r, err := idle.Recv(); err != nil {
		t.Error(r, err)
	}
}

// TestPositionsAcrossARecovery: the readers are down during the recovery, and an old member still runs.
func TestPositionsAcrossARecovery(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, quick, briefStop)
	startAll(g)
	awaitID(g...)
	c := newClient(t)
	var kept, lost ledger.Position
	c.put(g, "shared")
	testkit.Must(t, readUpTo(t, goClient(t, g[0]), &kept, ledger.Linearizable, "shared"))
	g[0].end()
	c.put(g, "lost")
	c.put(g, "lost too")
	testkit.Must(t, readUpTo(t, goClient(t, g[1]), &lost, ledger.Linearizable, "lost too"))
	g[2].end()
	g[0].cfg.Peers = nil
	c.put([]*testNode{g[0].recover().start()}, "new")

	before := lost
	wantChanged(t, readUpTo(t, goClient(t, g[1], g[0]), &lost, ledger.Local, "never"), "was recovered")
	if lost != before {
		t.Errorf("%+v became %+v", before, lost)
	}
	testkit.Must(t, readUpTo(t, goClient(t, g[1], g[0]), &kept, ledger.Local, "new"))
	if kept.GenerationNumber != 1 || kept.GroupID != lost.GroupID {
		t.Errorf("%+v", kept)
	}
	beyond := kept
	beyond.Next += 10
	wantChanged(t, readUpTo(t, goClient(t, g[0]), &beyond, ledger.Local, "never"), "the log ends before")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var retried error
	o := ledger.TailOptions{Position: &kept, Consistency: ledger.Local, OnRetry: func(err error, _ time.Duration) {
		retried = err
		cancel()
	}}
	if err := goClient(t, g[1]).Tail(ctx, o, nil); !errors.Is(errors.Join(err, retried), ledger.ErrOldGeneration) {
		t.Errorf("at the old member alone: %v, %v", err, retried)
	}
}

// TestPositionsAndKeysOfAnotherLedger: the ledger was bootstrapped anew at the same addresses.
func TestPositionsAndKeysOfAnotherLedger(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, briefStop)
	startAll(g)
	newClient(t).put(g, "old")
	awaitID(g...)
	var p ledger.Position
	old := goClient(t, g...)
	testkit.Must(t, readUpTo(t, old, &p, ledger.Linearizable, "old"))
	key, err := old.NewKey(t.Context())
	testkit.Must(t, err)
	g[0].end()
	g[0].wipe()
	g[0].bootstrap().start()
	newClient(t).put(g, "new")
	awaitID(g...)

	restarted := goClient(t, g...)
	wantChanged(t, readUpTo(t, restarted, &p, ledger.Linearizable, "never"), "another ledger")
	poll(t, "a connection to the new node", func(ctx context.Context) error {
		if _, err := old.Bounds(ctx, ledger.Local); !errors.Is(err, ledger.ErrWrongGroup) {
			return errors.Join(errors.New("no answer of the new group"), err)
		}
		return nil
	})
	wantChanged(t, readUpTo(t, old, &p, ledger.Linearizable, "never"), "another ledger")
	_, err = restarted.Appender(ledger.AppenderOptions{}).AppendWithKey(t.Context(), key, []byte("x"))
	wantChanged(t, err, "another ledger")
}
