package app

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"

	"google.golang.org/grpc"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// queueEnds are a queue's first and next offset, and the next one as it was where the epoch began.
type queueEnds struct{ min, max, before int64 }

// fakeStorage says what a storage would. Offsets are stored at their own number as time, ms.
type fakeStorage struct {
	storagev1.UnimplementedStorageAdminServiceServer
	storagev1.UnimplementedMessageServiceServer
	storagev1.UnimplementedDeliveryServiceServer
	storagev1.UnimplementedReplicationServiceServer
	clusterv1.UnimplementedDiscoveryServiceServer

	id    int64
	addr  string
	logID uint64

	mu      sync.Mutex
	master  bool
	epoch   int64
	queues  map[string]queueEnds // by topic/queue
	changed chan struct{}
	lists   int // ListQueues calls
	// retries answers ListRetries; if it is nil, no retry waits.
	retries func() (*storagev1.ListRetriesResponse, error)

	// note answers NoteTables. If it is nil, the storage confirms no tables.
	note func() error

	traceParent string // the span of the change of the master

	retention *storagev1.RetentionStatus
	archive   *storagev1.ArchiveStatus

	site     *storagev1.SiteStatus
	statuses int // Status calls

	upstream *storagev1.UpstreamStatus
	watcher  string // the address that the last watch has named

	// With an epoch history, each message is one byte of the log, and the last `hidden` ones are not readable yet.
	lineage     []*storagev1.Epoch
	end, hidden int64

	fakeLog
}

// newFakeStorage serves at its own address until the test ends.
func newFakeStorage(t testing.TB, id int64) *fakeStorage {
	t.Helper()
	f := &fakeStorage{id: id, addr: servicetest.FreeAddr(t), queues: map[string]queueEnds{}, changed: make(chan struct{})}
	server, err := grpcx.NewServer(grpcx.ServerOptions{})
	testkit.Must(t, err)
	storagev1.RegisterStorageAdminServiceServer(server, f)
	storagev1.RegisterMessageServiceServer(server, f)
	storagev1.RegisterDeliveryServiceServer(server, f)
	storagev1.RegisterReplicationServiceServer(server, f)
	clusterv1.RegisterDiscoveryServiceServer(server, f)
	serveFake(t, "fake storage", server, f.addr)
	return f
}

// serveFake serves at addr until the test ends.
func serveFake(t testing.TB, name string, server *grpcx.Server, addr string) {
	t.Helper()
	var lc net.ListenConfig
	ln, err := lc.Listen(t.Context(), "tcp", addr)
	testkit.Must(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- server.Serve(ctx, ln) }()
	t.Cleanup(func() {
		cancel()
		if err := <-served; err != nil {
			t.Errorf("%s: %v", name, err)
		}
	})
}

func (*fakeStorage) Describe(context.Context, *clusterv1.DescribeRequest) (*clusterv1.DescribeResponse, error) {
	node := &clusterv1.Node{KnowsLiteTopics: true}
	return &clusterv1.DescribeResponse{Kind: clusterv1.NodeKind_NODE_KIND_STORAGE, Node: node}, nil
}

// be changes what the storage is.
func (f *fakeStorage) be(master bool, epoch int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.master, f.epoch = master, epoch
	close(f.changed)
	f.changed = make(chan struct{})
}

// set sets the ends of a queue.
func (f *fakeStorage) set(topic string, queue int, e queueEnds) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.queues[fmt.Sprintf("%s/%d", topic, queue)] = e
}

func (f *fakeStorage) status() (*storagev1.StatusResponse, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	st := &storagev1.StatusResponse{Cluster: "DefaultCluster", BrokerName: "broker-a", NodeId: f.id, Role: storagev1.Role_ROLE_SLAVE, PromisedEpoch: f.epoch}
	st.InSyncSlaves, st.RequiredAcks = f.inSync, f.required
	if f.epoch > 0 {
		st.Epochs = []*storagev1.Epoch{{Epoch: f.epoch, StartOffset: 1000, Id: 7}}
	}
	st.Watermarks = &storagev1.Watermarks{ReadableOffset: 1000, DispatchedOffset: 1000, WrittenOffset: 1000}
	st.LogId, st.Retention, st.Archive = f.logID, f.retention, f.archive
	if f.elects {
		st.Failover = &storagev1.FailoverStatus{Witness: f.witness}
	}
	if f.lineage != nil {
		st.Epochs = f.lineage
		st.Watermarks = &storagev1.Watermarks{ReadableOffset: f.end - f.hidden, DispatchedOffset: f.end - f.hidden}
		st.Watermarks.WrittenOffset = f.end
	}
	st.Upstream, st.ConfirmsTables, st.Site = f.upstream, f.note != nil, f.site
	if f.traceParent != "" {
		st.Succession = &storagev1.Succession{TraceParent: f.traceParent}
	}
	if f.master {
		st.Role, st.Open = storagev1.Role_ROLE_SYNC_MASTER, true
	}
	return st, f.changed
}

func (f *fakeStorage) Status(context.Context, *storagev1.StatusRequest) (*storagev1.StatusResponse, error) {
	f.locked(func() { f.statuses++ })
	st, _ := f.status()
	return st, nil
}

func (f *fakeStorage) WatchStatus(req *storagev1.WatchStatusRequest, stream grpc.ServerStreamingServer[storagev1.WatchStatusResponse]) error {
	f.mu.Lock()
	f.watcher = req.GetConfigSyncAddress()
	f.mu.Unlock()
	for {
		st, changed := f.status()
		if err := stream.Send(&storagev1.WatchStatusResponse{Status: st}); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-stream.Context().Done():
			return stream.Context().Err()
		}
	}
}

func (f *fakeStorage) ListQueues(_ context.Context, req *storagev1.ListQueuesRequest) (*storagev1.ListQueuesResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lists++
	resp := &storagev1.ListQueuesResponse{}
	for name, e := range f.queues {
		var topic string
		var queue int32
		for i := range name {
			if name[i] == '/' {
				topic = name[:i]
				_, _ = fmt.Sscan(name[i+1:], &queue)
			}
		}
		if req.GetTopic() != "" && req.GetTopic() != topic ||
			len(req.GetTopics()) > 0 && !slices.Contains(req.GetTopics(), topic) {
			continue
		}
		q := &storagev1.Queue{Topic: topic, QueueId: queue, MinQueueOffset: e.min, MaxQueueOffset: e.max}
		if req.GetBelowOffset() > 0 {
			q.MaxQueueOffset = e.before
		}
		if f.lineage != nil {
			q.MaxQueueOffset = min(cmp.Or(req.GetBelowOffset(), f.end), f.end-f.hidden)
		}
		resp.Queues = append(resp.Queues, q)
	}
	f.hidden = 0 // its slaves have caught up by the next call
	return resp, nil
}

func (f *fakeStorage) ListRetries(context.Context, *storagev1.ListRetriesRequest) (*storagev1.ListRetriesResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.retries == nil {
		return &storagev1.ListRetriesResponse{}, nil
	}
	return f.retries()
}

func (f *fakeStorage) SearchOffset(_ context.Context, req *storagev1.SearchOffsetRequest) (*storagev1.SearchOffsetResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	e := f.queues[fmt.Sprintf("%s/%d", req.GetTopic(), req.GetQueueId())]
	return &storagev1.SearchOffsetResponse{QueueOffset: min(max(req.GetStoreTimestamp(), e.min), e.max), MinQueueOffset: e.min, MaxQueueOffset: e.max}, nil
}

// withStorages makes nodes whose roles their fake storages say.
func withStorages(t testing.TB, count int, change ...func(*Config)) ([]*node, []*fakeStorage) {
	t.Helper()
	var nodes []*node
	var storages []*fakeStorage
	for i := range count {
		f := newFakeStorage(t, int64(i))
		n := newNode(t, int64(i), slave, append(change, func(c *Config) { c.Storage.Address = f.addr })...)
		// A silent fake does not speak unless something changes: the role counts for as long as the test.
		n.cfg.Storage.Timeout = 10 * 60e9
		nodes, storages = append(nodes, n), append(storages, f)
	}
	return know(nodes), storages
}

// promote makes one storage the master of the next epoch, all others slaves.
func promote(storages []*fakeStorage, to int, epoch int64) {
	for i, f := range storages {
		if i != to {
			f.be(false, epoch)
		}
	}
	storages[to].be(true, epoch)
}
