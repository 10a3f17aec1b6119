package app

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
	"github.com/tandemlog/tandem/services/storage/internal/replication/wire"
)

func withRights(k *rightstest.Cluster, mode string) func(*Config) {
	return func(c *Config) { c.Rights = k.Section(mode) }
}

// as makes the harness call the node with these credentials.
func (n *node) as(who grpcx.Credentials) *node {
	n.t.Helper()
	n.hangUp()
	var err error
	if n.conn, err = grpcx.Dial(n.cfg.Listen, grpcx.ClientOptions{Credentials: who}); err != nil {
		n.t.Fatal(err)
	}
	return n
}

func TestRightsOnlyNodesReplicate(t *testing.T) {
	t.Parallel()
	keys, otherKeys := rightstest.New(t), rightstest.New(t)
	nodes := group(t, syncMaster, 1, withRights(keys, authz.Enforce))
	for _, n := range nodes {
		n.start().as(authz.Root(keys.Keys))
	}
	master := nodes[0].awaitWritable()
	master.awaitSlaves(1)
	if r := master.put([]byte("confirmed")); r.GetStatus() != client.StatusOK || r.GetAckedSlaves() != 1 {
		t.Fatalf("with a slave that has the key, and no accounts at all: %v", r)
	}
	if s := master.status().GetRights(); s.GetMode() != authz.Enforce || s.GetLoaded() {
		t.Errorf("the status: %v", s)
	}
	master.app.rights.Install(keys.Document())
	nodes[1].halt()

	intruders := map[string]*node{
		"NO_CREDENTIALS":    follower(t, 2, master).start(),
		"WRONG_CLUSTER_KEY": follower(t, 3, master, withRights(otherKeys, authz.Enforce)).start().as(authz.Root(otherKeys.Keys)),
	}
	for why, n := range intruders {
		s := n.await("the refusal", func(s *storagev1.StatusResponse) bool { return s.GetUpstream().GetReason() == why })
		t.Logf("the slave says: %v", s.GetUpstream())
		if n.end64() != 0 || !strings.Contains(s.GetUpstream().GetRemedy(), "rights.keyFile") {
			t.Errorf("it has %d bytes of the log, or the wrong remedy", n.end64())
		}
	}
	end := testkit.Report(master.end64() + 1<<10)
	for name, first := range map[string][]byte{
		"as RocketMQ's slave": testkit.Report(0), "with a guessed token": wire.AppendPreamble(nil, wire.Token{1}),
	} {
		raw := testkit.DialSlave(t, master.cfg.HAListen)
		_ = raw.TrySend(first, testkit.Report(0), end) // the master may have hung up
		if got := raw.AwaitClose(); got != 0 {
			t.Errorf("the raw port %s: %d frames came", name, got)
		}
	}
	master.awaitSlaves(0)
	if r := master.put([]byte("unconfirmed")); r.GetStatus() == client.StatusOK || r.GetAckedSlaves() != 0 {
		t.Errorf("without a slave that has the key: %v", r)
	}

	watch, err := master.as(rightstest.As(rightstest.Admin)).admin().WatchStatus(t.Context(),
		&storagev1.WatchStatusRequest{ConfigSyncAddress: nodes[1].cfg.Listen})
	if err == nil {
		_, err = watch.Recv()
	}
	if !errors.Is(err, rights.ErrDenied) {
		t.Errorf("an account that says it is the config sync node: %v", err)
	}
}

// A body that looks like a record must not be read as one: its properties could cover the records behind it.
func TestRightsRecordInABody(t *testing.T) {
	t.Parallel()
	keys := rightstest.New(t)
	n := alone(t, withRights(keys, authz.Enforce)).start().as(authz.Root(keys.Keys)).awaitWritable()
	n.app.rights.Install(keys.Document(keys.Account("app", "Pub,Sub Topic:own")))
	host := netip.MustParseAddrPort("127.0.0.1:1")
	inner := record.Append(nil, &record.Draft{Topic: "own", Body: []byte("x"), BornHost: host, StoreHost: host}, false)
	const bodyAt = 88 // in a record with IPv4 hosts
	at := n.end64() + bodyAt
	record.Stamp(inner, 0, at, 1)
	outer := n.put(inner, func(r *storagev1.PutRequest) { r.Message.Topic, r.Message.QueueId = "own", new(int32(0)) })
	n.awaitEnd(n.end64())
	get := func(offset int64) error {
		_, err := n.message().GetByOffset(t.Context(), &storagev1.GetByOffsetRequest{Offset: offset})
		return err
	}
	if err := get(at); err != nil {
		t.Fatalf("the body does not look like a record: %v", err)
	}
	for name, caller := range map[string]grpcx.Credentials{"an account": rightstest.As("app"), "a proxy": authz.Node(keys.Keys)} {
		n.as(caller)
		if inside, real := get(at), get(outer.GetOffset()); errdefs.ReasonOf(inside) != "NO_RECORD" || real != nil {
			t.Errorf("%s, inside the body: %v; the record itself: %v", name, inside, real)
		}
	}
}

// BenchmarkRights puts messages of 128 bytes to one storage: by calls, and by a stream.
func BenchmarkRights(b *testing.B) {
	for _, way := range []string{"call", "stream"} {
		for _, mode := range []string{authz.Off, authz.Enforce} {
			b.Run(way+"/"+mode, func(b *testing.B) {
				keys := rightstest.New(b)
				n := alone(b, withRights(keys, mode), func(c *Config) { c.MappedFileSizeCommitLog, c.MappedFileSizeConsumeQueue = 64<<20, 6e6 })
				n.start().as(authz.Root(keys.Keys)).awaitWritable()
				n.app.rights.Install(keys.Document(keys.Account("app", "Pub Topic:orders")))
				o := client.Options{Addresses: []string{n.cfg.Listen}}
				if mode != authz.Off {
					o.Credentials = rightstest.As("app")
				}
				b.ReportAllocs()
				if err := putMany(b, n.as(o.Credentials), o, way == "stream"); err != nil {
					b.Fatal(err)
				}
			})
		}
	}
}

// measure starts the clock, and reports the CPU time of client and server too: other load disturbs that less.
func measure(b *testing.B) (stop func()) {
	cpu := func() int64 {
		var u syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
		return u.Utime.Nano() + u.Stime.Nano()
	}
	before := cpu()
	b.ResetTimer()
	return func() {
		b.StopTimer()
		b.ReportMetric(float64(cpu()-before)/float64(b.N), "cpu-ns/op")
	}
}

func putMany(b *testing.B, n *node, o client.Options, byStream bool) error {
	ctx, m := context.WithoutCancel(b.Context()), &client.Message{Topic: "orders", Body: make([]byte, 128)}
	check := func(r *client.Result, err error) {
		if r.GetStatus() != client.StatusOK {
			b.Error(r, err)
		}
	}
	if !byStream {
		b.SetParallelism(16)
		defer measure(b)()
		b.RunParallel(func(pb *testing.PB) {
			for c := n.message(); pb.Next(); {
				resp, err := c.Put(ctx, &storagev1.PutRequest{Message: m})
				check(resp.GetResult(), err)
			}
		})
		return nil
	}
	c, err := client.Dial(ctx, o)
	if err != nil {
		return err
	}
	defer c.Close()
	defer measure(b)()
	return c.Producer(client.ProducerOptions{}).Stream(ctx, func(s *client.Sender) (err error) {
		done := func(o client.Outcome) { check(o.Result, o.Err) }
		for i := 0; i < b.N && err == nil; i++ {
			_, err = s.Send(ctx, m, done)
		}
		return err
	})
}
