package app

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

const liteParent = "TopicTest"

func liteQueue(name string) string { return rocketmq.LiteQueue(liteParent, name) }

func (n *node) putLite(name string, count int) {
	n.t.Helper()
	for range count {
		n.put([]byte("x"), into(liteQueue(name)))
	}
}

func (n *node) listed(req *storagev1.ListQueuesRequest) (all []*storagev1.Queue) {
	n.t.Helper()
	n.awaitEnd(n.end64())
	for {
		resp, err := n.message().ListQueues(n.t.Context(), req)
		testkit.Must(n.t, err)
		if all, req.PageToken = append(all, resp.GetQueues()...), resp.GetNextPageToken(); req.GetPageToken() == "" {
			return all
		}
	}
}

func (n *node) liteQueues() []*storagev1.Queue {
	n.t.Helper()
	return n.listed(&storagev1.ListQueuesRequest{LiteParent: liteParent})
}

func (n *node) expire(expiries int64, queues ...*storagev1.Queue) (int64, error) {
	req := &storagev1.ExpireLiteQueuesRequest{Queues: queues, LiteExpiries: expiries}
	resp, err := n.message().ExpireLiteQueues(n.t.Context(), req)
	return resp.GetLiteExpiries(), grpcx.FromStatus(err)
}

func (n *node) mustExpire(expiries int64, queues ...*storagev1.Queue) {
	n.t.Helper()
	if count, err := n.expire(expiries, queues...); err != nil || count != expiries+1 {
		n.t.Fatalf("the log has %d expiries after %d, %v", count, expiries, err)
	}
}

func (n *node) removeFromFolder(names ...string) {
	n.t.Helper()
	for _, name := range names {
		if err := os.RemoveAll(filepath.Join(n.cfg.StorePathRootDir, name)); err != nil {
			n.t.Fatal(err)
		}
	}
}

func (n *node) hasFile(name ...string) bool {
	_, err := os.Stat(filepath.Join(n.cfg.StorePathRootDir, filepath.Join(name...)))
	return err == nil
}

func TestLiteTopicsAreListedApartAndLimited(t *testing.T) {
	t.Parallel()
	n := alone(t, func(c *Config) { c.MaxLiteTopics = 3 }).start().awaitWritable()
	for _, name := range []string{"c", "a", "b", "a"} {
		n.put([]byte("x"), to(liteParent, 0), into(liteQueue(name)))
	}
	if _, err := n.tryPut([]byte("x"), into(liteQueue("d"))); !errors.Is(err, store.ErrTooManyLiteTopics) {
		t.Errorf("a fourth lite topic: %v", err)
	}
	n.put([]byte("x"), to("Other", 0), into(liteQueue("a"))) // a message that is sent on keeps its properties
	n.hasLight(liteQueue("a"), 2)
	for want, req := range map[int]*storagev1.ListQueuesRequest{
		0: {LiteParent: liteParent, StoredBefore: 1}, 1: {Topic: liteQueue("b")}, 2: {},
		3: {LiteParent: liteParent, PageSize: 2}, 5: {WithLite: true, PageSize: 1},
	} {
		if got := n.listed(req); len(got) != want {
			t.Errorf("%v lists %v, want %d queues", req, got, want)
		}
	}
	if n.hasFile("consumequeue", liteQueue("a")) {
		t.Error("a lite topic has a folder while the node runs")
	}
	n.mustExpire(0, n.liteQueues()[0])
	n.putLite("d", 1)
}

func TestALiteTopicExpiresAndBeginsAgainOnAllNodes(t *testing.T) {
	t.Parallel()
	nodes := group(t, asyncMaster, 1)
	m, s := nodes[0].start(), nodes[1].start()
	m.awaitWritable().putLite("again", 3)
	m.putLite("busy", 1)
	m.putLite("gone", 1)
	judged := m.liteQueues()
	m.putLite("busy", 1)
	if _, err := m.expire(1, judged...); !errors.Is(err, store.ErrExpiriesDiffer) {
		t.Errorf("with a wrong count: %v", err)
	}
	m.mustExpire(0, judged...)
	m.putLite("again", 2)
	holds := func(n *node) {
		t.Helper()
		n.awaitEnd(m.end64())
		n.hasLight(liteQueue("again"), 2)
		n.hasLight(liteQueue("busy"), 2)
		if got := n.liteQueues(); len(got) != 2 {
			t.Errorf("the lite topics are %v", got)
		}
	}
	holds(m)
	holds(s)
	for _, lost := range [][]string{nil, {"tandem/lite"}, {"consumequeue", "tandem/queues", "tandem/queues.bak"}} {
		s.halt()
		s.removeFromFolder(lost...)
		holds(s.start())
	}
}

func TestNoMessageIsLostToAnExpiry(t *testing.T) {
	t.Parallel()
	n := alone(t).start().awaitWritable()
	for round, expiries := 0, int64(0); round < 20; round++ {
		n.putLite("a", 1)
		judged := n.liteQueues()[0]
		var racing sync.WaitGroup
		racing.Go(func() { n.putLite("a", 1) })
		count, err := n.expire(expiries, judged)
		racing.Wait()
		testkit.Must(t, err)
		want := int(judged.GetMaxQueueOffset()) + 1
		if count > expiries {
			want, expiries = 1, count
		}
		n.hasLight(liteQueue("a"), want)
	}
}

func TestTheWatchShowsAnExpiry(t *testing.T) {
	t.Parallel()
	n := alone(t).start().awaitWritable()
	n.putLite("a", 2)
	judged := n.liteQueues()
	stream, err := n.message().WatchQueues(t.Context(), &storagev1.WatchQueuesRequest{WithLite: true})
	awaitEnd := func(end, expiries int64) {
		t.Helper()
		for err == nil {
			var resp *storagev1.WatchQueuesResponse
			resp, err = stream.Recv()
			for _, q := range resp.GetQueues() {
				if q.GetTopic() == liteQueue("a") && q.GetMaxQueueOffset() == end &&
					resp.GetLiteExpiries() == expiries {
					return
				}
			}
		}
		t.Fatal(err)
	}
	awaitEnd(2, 0)
	n.mustExpire(0, judged...)
	awaitEnd(0, 1)
	n.putLite("a", 1)
	awaitEnd(1, 1)
}

func TestAStopWritesRocketMQsFilesOfLiteTopics(t *testing.T) {
	t.Parallel()
	n := alone(t).start().awaitWritable()
	n.putLite("a", 2)
	n.putLite("b", 1)
	n.putLite("c", 1)
	n.halt()
	n.start().awaitWritable().mustExpire(0, n.liteQueues()[:2]...)
	r := n.put([]byte("x"), into(liteQueue("a")))
	n.halt()
	dir := filepath.Join(n.cfg.StorePathRootDir, "consumequeue", liteQueue("a"), "0")
	b, err := os.ReadFile(filepath.Join(dir, "00000000000000000000"))
	if err != nil || len(b) != 2000 || queue.DecodeUnit(b).LogOffset != r.GetOffset() ||
		queue.DecodeUnit(b[20:]).Valid() {
		t.Errorf("the file begins with %.40x, %v", b, err)
	}
	if n.hasFile("consumequeue", liteQueue("b")) || n.hasFile("abort") {
		t.Error("the folder of an expired lite topic is left, or RocketMQ is asked to build queues")
	}

	// RocketMQ removes the folder of a lite topic that it expires, and writes a checkpoint of its own.
	n.removeFromFolder("consumequeue/"+liteQueue("c"), "checkpoint")
	if got := n.start().awaitWritable().liteQueues(); len(got) != 1 {
		t.Errorf("after RocketMQ the lite topics are %v", got)
	}
	n.halt()
	n.cfg.MaxLiteTopicFiles = 0
	if n.start().awaitWritable().halt(); !n.hasFile("abort") {
		t.Error("RocketMQ is not asked to build the queues that have no files")
	}
}

func TestAnEmptiedLiteTopicGoesOnAtANewSlave(t *testing.T) {
	t.Parallel()
	g := group(t, asyncMaster, 2, keeps(2))
	master, _, late := g[0].start(), g[1].start(), g[2].start()
	master.awaitSlaves(2)
	late.halt()
	master.putLite("a", 3)
	master.putLarge(20)
	master.awaitRetention(master.end64())
	late.start().awaitEnd(master.end64())
	late.halt()
	late.removeFromFolder("consumequeue", "tandem/lite")
	late.start().awaitEnd(master.end64())
	if got := late.liteQueues(); len(got) != 1 || got[0].GetMinQueueOffset() != 3 || got[0].GetMaxQueueOffset() != 3 {
		t.Errorf("the lite topics are %v", got)
	}
}

func TestAWindowDropsARepeatedLiteMessage(t *testing.T) {
	t.Parallel()
	n := alone(t)
	withWindow(t, n)
	name := rocketmq.LiteQueue(laterTopic, "a")
	send := func(key string) *storagev1.PutResult {
		return n.put([]byte("x"), to(laterTopic, 0), into(name), func(r *storagev1.PutRequest) {
			r.Message.Properties[rocketmq.PropertyDedupKey] = key
		})
	}
	wantRepeat(t, send("first"), send("first"))
	send("second")
	n.hasLight(name, 2)
}
