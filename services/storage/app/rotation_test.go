package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
	"github.com/tandemlog/tandem/services/internal/datapath/lane"
)

// awaitKeys waits until the node has read these keys.
func (n *node) awaitKeys(ids []string) {
	n.t.Helper()
	n.await("the keys", func(s *storagev1.StatusResponse) bool { return slices.Equal(s.GetRights().GetKeyIds(), ids) })
}

// sendSteadily sends from several goroutines until stop is called, which returns how many sends were confirmed. No send
// may fail, or be repeated after it was stored.
func (r *appenderRig) sendSteadily() (stop func() int) {
	var senders sync.WaitGroup
	var stopped atomic.Bool
	var confirmed atomic.Int64
	for sender := range 8 {
		senders.Go(func() {
			for i := 0; !stopped.Load(); i++ {
				p := putOf(fmt.Sprint(sender, "/", i))
				ctx, cancel := context.WithTimeout(r.t.Context(), testkit.Patience)
				results, err := r.Append(ctx, &p)
				cancel()
				if err != nil || results[0].GetStatus() != client.StatusOK || results[0].GetAckedSlaves() == 0 ||
					results[0].GetRepeat() {
					r.t.Errorf("send %d of sender %d: %v, %v", i, sender, results, err)
					return
				}
				confirmed.Add(1)
			}
		})
	}
	stop = func() int {
		stopped.Store(true)
		senders.Wait()
		return int(confirmed.Load())
	}
	r.t.Cleanup(func() { stop() })
	return stop
}

func TestARotationOfTheKeyFailsNoSend(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		slaves int
		lanes  bool
		change func(*Config)
	}{
		{"a pair", 1, true, func(*Config) {}},
		{"a pair that refuses sends without its slave", 1, false, func(c *Config) { c.HA.RefuseWithoutReplicas = true }},
		{"a group with failover", 2, true, func(c *Config) { c.HA.Failover, c.HA.RefuseWithoutReplicas = true, true }},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			keys, next := rightstest.New(t), rightstest.New(t)
			nodes := group(t, syncMaster, c.slaves, withRights(keys, authz.Protected), c.change)
			for _, n := range nodes {
				n.start().as(authz.Root(keys.Keys))
			}
			master := nodes[0].awaitWritable()
			master.awaitSlaves(int32(c.slaves))
			o := client.Options{Credentials: master.app.rights.Credentials()}
			if dialer, err := grpcx.NewDialer(grpcx.ClientOptions{}); c.lanes {
				testkit.Must(t, err)
				o.WrapConnection = (&lane.Dialer{Dial: dialer.DialOther, MaxMessage: 1 << 20, Log: slog.Default()}).Wrap
			}
			stop, epochs := appenderWith(t, o, nodes...).sendSteadily(), len(master.status().GetEpochs())

			for _, listed := range [][]string{{keys.Key, next.Key}, {next.Key, keys.Key}} {
				ids := keys.List(listed...)
				for _, n := range nodes {
					n.awaitKeys(ids)
				}
			}
			var links []int64
			for _, n := range nodes {
				links = append(links, n.as(authz.Root(next.Keys)).status().GetUpstream().GetConnects())
			}
			keys.List(next.Key)
			for i, n := range nodes[1:] {
				n.await("a new link", func(s *storagev1.StatusResponse) bool {
					return s.GetUpstream().GetConnects() > links[i+1]
				})
			}
			nodes[1].awaitEnd(master.end64() + 1)

			confirmed := stop()
			master.awaitQueued(appendedTopic, confirmed)
			stored, status := len(master.queued(appendedTopic)), master.status()
			if stored != confirmed || len(status.GetEpochs()) != epochs || !status.GetOpen() {
				t.Errorf("%d confirmed, %d stored; there were %d epochs: %v", confirmed, stored, epochs, status)
			}
		})
	}
}

func TestTheStreamsOfARemovedKeyEnd(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{authz.Protected, authz.Audit, authz.Enforce} {
		t.Run(mode, func(t *testing.T) { removeKeyInUse(t, mode) })
	}
}

func removeKeyInUse(t *testing.T, mode string) {
	t.Parallel()
	keys, old, next := rightstest.New(t), rightstest.New(t), rightstest.New(t)
	old.List(keys.Key)
	master := newNode(t, 0, syncMaster, withRights(keys, mode)).start().as(authz.Root(keys.Keys)).awaitWritable()
	behind := follower(t, 1, master, withRights(old, mode)).start().as(authz.Root(keys.Keys))
	master.awaitSlaves(1)

	// These callers do not close their streams when they are asked to.
	conn := master.as(authz.Node(keys.Keys)).conn
	master.conn = nil
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	sends, errSends := storagev1.NewSendServiceClient(conn).SendGroups(ctx)
	puts, errPuts := storagev1.NewMessageServiceClient(conn).PutStream(ctx)
	reads, errReads := storagev1.NewLaneServiceClient(conn).OpenReadLane(ctx, &storagev1.OpenReadLaneRequest{})
	states, errStates := storagev1.NewStorageAdminServiceClient(conn).WatchStatus(ctx, &storagev1.WatchStatusRequest{})
	testkit.Must(t, cmp.Or(errSends, errPuts, errReads, errStates))
	testkit.Must(t, puts.Send(&storagev1.PutStreamRequest{Sequence: 1, Shared: true}))
	streams := map[string]func() error{
		"sends":  func() error { _, err := sends.Recv(); return err },
		"puts":   func() error { _, err := puts.Recv(); return err },
		"reads":  func() error { _, err := reads.Recv(); return err },
		"states": func() error { _, err := states.Recv(); return err },
	}
	for _, receive := range streams {
		testkit.Must(t, receive())
	}

	keys.List(next.Key)
	for name, receive := range streams {
		err := receive()
		for err == nil {
			err = receive()
		}
		if !errors.Is(err, rights.ErrKeyRemoved) {
			t.Errorf("the stream of %s has ended with %v", name, err)
		}
	}
	behind.await("the refusal", func(s *storagev1.StatusResponse) bool {
		return s.GetUpstream().GetReason() == rights.ErrWrongKey.Reason
	})
	master.as(authz.Root(next.Keys)).awaitSlaves(0)
	if r := master.put([]byte("secret")); r.GetStatus() == client.StatusOK || behind.end64() != 0 {
		t.Errorf("the slave with the removed key has %d bytes after %v", behind.end64(), r)
	}
}
