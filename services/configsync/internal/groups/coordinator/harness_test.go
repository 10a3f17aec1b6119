package coordinator

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite/expiry"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/deletion"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

const (
	sent     = configsyncv1.Outcome_OUTCOME_SENT
	returned = configsyncv1.Outcome_OUTCOME_RETURNED
	acked    = configsyncv1.Outcome_OUTCOME_ACKNOWLEDGED
	later    = configsyncv1.Outcome_OUTCOME_POSTPONED

	written = configsyncv1.Transit_TRANSIT_WRITTEN
	arrived = configsyncv1.Transit_TRANSIT_ARRIVED

	deliver    = configsyncv1.LeaseAction_LEASE_ACTION_DELIVER
	deadLetter = configsyncv1.LeaseAction_LEASE_ACTION_DEAD_LETTER
	spill      = configsyncv1.LeaseAction_LEASE_ACTION_RETRY
)

type request = configsyncv1.LeaseRequest

type place struct {
	topic string
	id    int32
}

// rig is a coordinator with real tables on a simulated clock. It is also the role, and a storage whose messages have
// one byte each. Group G and topic T are the defaults.
type rig struct {
	t        *testing.T
	c        *Coordinator
	fs       *memfs.FS
	tables   *registry.Registry
	logged   servicetest.Record
	stop     func()
	slow     time.Duration // how long Below takes
	over     chan struct{}
	standby  []string       // the other site
	peerUp   time.Time      // when the peer begins to answer
	silent   []string       // peers that do not respond
	failover bool           // The broker group has automatic failover, and a send needs one slave.
	followed epochs.History // the epoch history that is saved for the offsets
	storage  Storage        // nil: the rig
	// These count from the next start on.
	slave      bool
	wasEmpty   bool
	upstream   string
	master     string // the node whose snapshots a slave copies
	site       *storagev1.SiteStatus
	expiry     *expiry.Expirer
	succession *storagev1.Succession
	peer       atomic.Pointer[grpc.ClientConn] // at which every peer answers; nil: none does
	masterLost time.Time                       // zero: the slave has followed no master since its start

	oldCopySeenAt time.Time // zero: the storage runs on no old copy
	newEpochAt    time.Time // zero: the last epoch of the log has not changed
	// firstRecent is the offset from which on messages are younger than the test; 0: none is.
	firstRecent int64

	mu        sync.Mutex
	lineage   epochs.History
	log       storageclient.LogState
	positions map[place][]int64
	begins    map[place]int64
	archived  int64  // so many messages from the beginning of each queue on are only in the archive
	unknown   bool   // where the archive begins is not known
	refused   []byte // the bodies that Put fails on

	putting     sync.Mutex // put is for one goroutine at a time
	watching    sync.Mutex
	watcher     func(storageclient.BoundsByTopic, bool)
	watchPauses []time.Duration // one for each stream that was opened

	standbyAway bool

	scheduled sync.WaitGroup // the steps that were given to after
}

// after runs a step beside the test, when the delay has passed. The coordinator stops only when the step has ended,
// because a step may wake the test before its own last call has returned.
func (r *rig) after(delay time.Duration, step func()) {
	r.scheduled.Go(func() {
		<-time.After(delay)
		step()
	})
}

func simulate(t *testing.T, f func(*rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{
			t: t, fs: memfs.New(), lineage: epochs.History{{Epoch: 1, ID: 101}}, over: make(chan struct{}),
			positions: map[place][]int64{}, begins: map[place]int64{},
		}
		var err error
		r.tables, err = registry.Open(memfs.New(), "/", registry.Options{})
		r.must(err)
		r.must(r.tables.BeginEpoch(t.Context(), 1))
		r.setTopic(func(*entry.TopicConfig) {})
		r.start()
		defer func() { r.scheduled.Wait(); r.stop(); r.must(r.tables.Close()) }()
		f(r)
	})
}

func (r *rig) must(err error) {
	if err != nil {
		r.t.Helper()
		r.t.Fatal(err)
	}
}

func (r *rig) check(ok bool, format string, args ...any) {
	if !ok {
		r.t.Helper()
		r.t.Fatalf(format, args...)
	}
}

func (r *rig) start() {
	var err error
	copies := replica.New(replica.Options{Peers: r.silent, LeadingEpoch: r.LeadingEpoch, StorageRole: r.role})
	copies.SetVersionSource(replica.Offsets, replica.VersionSource{
		LocalVersion: func() replica.Version { return replica.Version{} },
		PeerVersion:  func(context.Context, string, int64) (replica.Version, error) { return replica.Version{}, nil },
	})
	r.c, err = Open(r.fs, "/", Options{
		Confirmer: copies, StartedEmpty: r.wasEmpty,
		BrokerName: "b", Role: r, Tables: r.tables, Storage: cmp.Or[Storage](r.storage, r),
		Log:         slog.New(slog.NewTextHandler(&r.logged, nil)),
		Deletions:   &deletion.Deleter{Tables: r.tables, Leader: r},
		StorageRole: r.role, SyncedMasterAddr: func() string { return r.master },
		MasterLastSeen: func() time.Time { return r.masterLost },
		EpochHistories: func() []epochs.History { return []epochs.History{r.followed} },
		LiteExpirer:    r.expiry, Peers: r.silent, OtherSitePeers: r.standby,
		SilentAtTakeover: func() []string { return r.silent },
		Dial: func(string) (*grpc.ClientConn, error) {
			if peer := r.peer.Load(); peer != nil && !time.Now().Before(r.peerUp) {
				return peer, nil
			}
			return nil, errStartingOrStopping
		},
	})
	r.must(err)
	ctx, cancel := context.WithCancel(r.t.Context())
	done := make(chan error)
	go func() { done <- r.c.Run(ctx) }()
	r.stop = sync.OnceFunc(func() { cancel(); r.must(<-done) })
	synctest.Wait()
}

// restart starts from a snapshot, after new epochs that begin at these offsets of the log.
func (r *rig) restart(snapshot []byte, starts ...int64) {
	r.stop()
	r.must(r.tables.FlushCommits(r.t.Context())) // no commit stays gathered over a restart
	r.must(durable.WriteFile(r.fs, "/inflight", snapshot))
	for _, start := range starts {
		r.newEpoch(start)
	}
	r.start()
}

// handOver is a planned change of the master, during which no coordinator leads for a while.
func (r *rig) handOver(pause time.Duration) {
	r.stop()
	pass(pause)
	r.restart(r.c.snapshotFile.Latest().Data, r.log.ReadableOffset)
}

func (r *rig) newEpoch(start int64) {
	epoch := max(r.lineage.Last().Epoch, epochs.GenerationFloor(r.site.GetGeneration())) + 1
	older := slices.DeleteFunc(slices.Clone(r.lineage), func(e epochs.Entry) bool { return e.Start >= start })
	r.lineage = slices.Concat(older, epochs.History{{Epoch: epoch, Start: start, ID: uint64(100 + epoch)}})
	r.log.ReadableOffset = start
	ends := r.ends(start)
	for at, all := range r.positions {
		r.positions[at] = all[:ends.Max(at.topic, at.id)]
	}
	r.must(r.tables.FlushCommits(r.t.Context()))
	own := table.OffsetSource{Limit: table.OffsetLimit(ends.Max).WithLogEnd(start)}
	_, err := r.tables.AdoptOffsets(r.t.Context(), entry.ConsumerOffsets, epoch, own, nil)
	r.must(cmp.Or(err, r.tables.BeginEpoch(r.t.Context(), epoch)))
}

// pass lets simulated time pass.
func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// snapshot waits for the next one.
func (r *rig) snapshot() []byte {
	pass(saveInterval)
	return r.c.snapshotFile.Latest().Data
}

var errSlave = errors.New("this node is a slave")

// ctx belongs to a caller which knows of acting masters.
func (r *rig) ctx() context.Context {
	return metadata.NewIncomingContext(r.t.Context(), metadata.Pairs(grpcx.StandInHeader, "1"))
}

func (r *rig) role() storageclient.Role {
	log, _ := r.LogState(r.t.Context())
	role := storageclient.Role{
		IsWritableMaster: !r.slave, Epoch: r.lineage.Last().Epoch, HistoryIfMaster: r.lineage, LogHistory: r.lineage, ReadableOffset: log.ReadableOffset,
		HowEpochBegan: r.succession, OtherSiteOffline: r.standbyAway, FirstOffset: log.FirstOffset,
		UpstreamStorageAddr: r.upstream, SiteStatus: r.site, OldCopySeenAt: r.oldCopySeenAt, EpochChangedAt: r.newEpochAt,
	}
	if r.failover {
		role.HasFailover, role.CommitsTableVersions, role.RequiredAcks = true, true, 1
		role.FailoverTimeout = 8 * time.Second
	}
	return role
}

func (r *rig) setLog(change func(*storageclient.LogState)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.log)
}

func (r *rig) LeadingEpoch() (int64, <-chan struct{}, error) {
	if r.slave {
		return 0, nil, errSlave
	}
	return r.lineage.Last().Epoch, r.over, nil
}
func (*rig) LeadCount() *watermark.Mark { return watermark.New(1) }
func (r *rig) BeginWrite() error {
	if s := r.c.session.Load(); s == nil || s.saver.finalBegun.Load() { // a stop commits nothing, like a crash
		return errStartingOrStopping
	}
	return nil
}
func (*rig) EndWrite() {}

func (r *rig) LogState(context.Context) (storageclient.LogState, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log, nil
}

func (r *rig) ends(below int64) storageclient.BoundsByTopic {
	r.mu.Lock()
	defer r.mu.Unlock()
	ends := storageclient.BoundsByTopic{}
	for at, all := range r.positions {
		if ends[at.topic] == nil {
			ends[at.topic] = map[int32]storageclient.Bounds{}
		}
		end, _ := slices.BinarySearch(all, below)
		ends[at.topic][at.id] = r.bounds(at, int64(end))
	}
	return ends
}

func (r *rig) bounds(at place, end int64) storageclient.Bounds {
	if local := r.begins[at] + r.archived; r.unknown && end < local {
		return storageclient.Bounds{ArchivedAfterMax: local, MinUnknown: true}
	}
	if r.unknown {
		return storageclient.Bounds{Max: end, ArchivedCount: r.begins[at] + r.archived, MinUnknown: true}
	}
	beyond := min(max(r.begins[at]+r.archived-end, 0), r.archived)
	return storageclient.Bounds{Min: r.begins[at], Max: end, ArchivedCount: r.archived - beyond, ArchivedAfterMax: beyond}
}

func (r *rig) ListBounds(_ context.Context, _ string, below int64) (storageclient.BoundsByTopic, error) {
	return r.ends(cmp.Or(below, math.MaxInt64)), nil
}

func (r *rig) ListQueueBounds(
	_ context.Context, topic string, id int32, below int64,
) (storageclient.BoundsByTopic, error) {
	if b, exists := r.ends(cmp.Or(below, math.MaxInt64))[topic][id]; exists {
		return storageclient.BoundsByTopic{topic: {id: b}}, nil
	}
	return storageclient.BoundsByTopic{}, nil
}

func (r *rig) EndsAtLogOffset(_ context.Context, offset int64) (storageclient.BoundsByTopic, bool, error) {
	if r.slow > 0 {
		<-time.After(r.slow)
	}
	return r.ends(offset), true, nil
}

// OffsetAtTime takes the messages before firstRecent to be older than the test.
func (r *rig) OffsetAtTime(_ context.Context, topic string, id int32, storeTime int64) (int64, error) {
	if storeTime <= 0 {
		return 0, nil
	}
	return cmp.Or(r.firstRecent, r.ends(math.MaxInt64).Max(topic, id)), nil
}

func (r *rig) LocalOffsetAtTime(ctx context.Context, topic string, id int32, storeTime int64) (int64, error) {
	offset, err := r.OffsetAtTime(ctx, topic, id, storeTime)
	if r.archived > 0 {
		offset = max(offset, r.ends(math.MaxInt64)[topic][id].LocalMin())
	}
	return offset, err
}

// Get returns retries of topic T whose body is their queue offset.
func (r *rig) Get(_ context.Context, req *storagev1.GetRequest) (*storagev1.GetResponse, error) {
	b := r.ends(math.MaxInt64)[req.GetTopic()][req.GetQueueId()]
	resp := &storagev1.GetResponse{NextQueueOffset: b.Min, MinQueueOffset: b.Min, MaxQueueOffset: b.Max}
	if req.GetQueueOffset() < b.Min {
		return resp, nil
	}
	resp.NextQueueOffset = min(b.Max, req.GetQueueOffset()+int64(req.GetMaxMessages()))
	for offset := req.GetQueueOffset(); offset < resp.GetNextQueueOffset(); offset++ {
		resp.Messages = append(resp.Messages, &storagev1.StoredMessage{
			QueueOffset: offset, Offset: r.positionOf(place{req.GetTopic(), req.GetQueueId()}, offset),
			Message: &storagev1.Message{
				Body: []byte{byte(offset)}, Properties: map[string]string{rocketmq.PropertyRetryTopic: "T"},
			},
		})
	}
	return resp, nil
}

// positionOf returns where a message is in the log.
func (r *rig) positionOf(at place, offset int64) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.positions[at][offset]
}

func (r *rig) Put(_ context.Context, m *storagev1.Message, _ int32) error {
	r.putting.Lock()
	defer r.putting.Unlock()
	r.mu.Lock()
	refused := slices.Contains(r.refused, m.GetBody()[0])
	r.mu.Unlock()
	if refused {
		return errStartingOrStopping
	}
	r.put(m.GetTopic(), m.GetQueueId(), 1)
	return nil
}

// WatchBounds reports each change at once, whatever the pause.
func (r *rig) WatchBounds(
	ctx context.Context, _ int64, pause time.Duration, changed func(storageclient.BoundsByTopic, bool),
) error {
	r.watching.Lock()
	r.watcher, r.watchPauses = changed, append(r.watchPauses, pause)
	changed(r.ends(math.MaxInt64), false)
	r.watching.Unlock()
	<-ctx.Done()
	r.watching.Lock()
	defer r.watching.Unlock()
	r.watcher = nil
	return ctx.Err()
}

func (r *rig) put(topic string, id int32, n int) {
	at := place{topic, id}
	r.mu.Lock()
	for range n {
		r.positions[at] = append(r.positions[at], r.log.ReadableOffset)
		r.log.ReadableOffset++
	}
	r.mu.Unlock()
	r.watching.Lock()
	defer r.watching.Unlock()
	if r.watcher != nil {
		r.watcher(storageclient.BoundsByTopic{topic: {id: r.bounds(at, int64(len(r.positions[at])))}}, false)
	}
}

// retain removes the messages of queue 0 before an offset.
func (r *rig) retain(from int64) {
	r.begins[place{"T", 0}] = from
	r.put("T", 0, 0)
}

func (r *rig) reset(to int64) {
	reset := table.Reset{Topic: "T", Group: "G", Offset: to}
	epoch, err := r.tables.ResetOffsets(r.t.Context(), []table.Reset{reset})
	r.must(err)
	r.c.ApplyAndReplicateReset(r.t.Context(), reset, epoch)
}

func (r *rig) setTopic(change func(*entry.TopicConfig)) {
	config := entry.NewTopic("T")
	change(config)
	_, err := r.tables.PutTopic(r.t.Context(), config, registry.Precondition{})
	r.must(err)
}

func (r *rig) setGroup(change func(*entry.GroupConfig)) {
	config := entry.NewGroup("G")
	change(config)
	_, err := r.tables.PutGroup(r.t.Context(), config, registry.Precondition{})
	r.must(err)
}

// message is a leased one.
type message struct {
	receipt.Receipt
	handle string
	action configsyncv1.LeaseAction
}

type answer struct {
	grpc.ServerStream
	ctx  func() context.Context
	resp *configsyncv1.LeaseResponse
}

func (a *answer) Context() context.Context { return a.ctx() }

func (a *answer) Send(resp *configsyncv1.LeaseResponse) error {
	a.resp = resp
	return nil
}

func (r *rig) tryLease(ctx context.Context, req *request) (all []message, err error) {
	req.Group, req.Topic = cmp.Or(req.GetGroup(), "G"), cmp.Or(req.GetTopic(), "T")
	a := &answer{ctx: func() context.Context { return ctx }}
	err = r.c.Lease(req, a)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, run := range a.resp.GetRuns() {
		for i := range int64(run.GetCount()) {
			x := receipt.Receipt{
				Broker: "b", Group: req.GetGroup(), Topic: req.GetTopic(), Source: receipt.Source(run.GetSource()),
				QueueID: run.GetQueueId(), QueueOffset: run.GetQueueOffset() + i, Epoch: a.resp.GetEpoch(),
				ResetEpoch: run.GetResetEpoch(), Attempt: run.GetAttempts() + 1, Delivery: run.GetDelivery(),
			}
			x.Position = r.positions[place{x.Source.Topic(x.Group, x.Topic), x.QueueID}][x.QueueOffset]
			all = append(all, message{x, x.Handle(a.resp.GetKey()), run.GetAction()})
		}
	}
	return all, err
}

func (r *rig) lease(req *request) []message {
	all, err := r.tryLease(r.ctx(), req)
	r.must(err)
	return all
}

// expect receives exactly these offsets.
func (r *rig) expect(req *request, want ...int64) []message {
	r.t.Helper()
	all := r.lease(req)
	var got []int64
	for _, m := range all {
		got = append(got, m.QueueOffset)
	}
	r.check(slices.Equal(got, want), "offsets %v, want %v", got, want)
	r.settle(sent, 0, all...)
	return all
}

// expectAfter is expect with a long poll that takes exactly d.
func (r *rig) expectAfter(d time.Duration, req *request, want ...int64) []message {
	r.t.Helper()
	began := time.Now()
	req.Wait = seconds(300)
	all := r.expect(req, want...)
	r.check(time.Since(began) == d, "offsets %v came after %v, want %v", want, time.Since(began), d)
	return all
}

// settle reports whether all handles were taken.
func (r *rig) settle(outcome configsyncv1.Outcome, d time.Duration, all ...message) bool {
	if len(all) == 0 {
		return true
	}
	req := &configsyncv1.SettleRequest{}
	for _, m := range all {
		x := &configsyncv1.Settlement{Handle: m.handle, Outcome: outcome, Invisible: durationpb.New(d)}
		req.Settlements = append(req.Settlements, x)
	}
	resp, err := r.c.Settle(r.ctx(), req)
	r.must(err)
	return len(resp.GetRefused()) == 0
}

// send makes reports as a caller, and returns the answer.
func (r *rig) send(
	caller uint64, replay configsyncv1.Replay, all ...*configsyncv1.Settlement,
) *configsyncv1.SettleResponse {
	r.t.Helper()
	resp, err := r.c.Settle(r.ctx(), &configsyncv1.SettleRequest{Settlements: all, Caller: caller, Replay: replay})
	r.must(err)
	return resp
}

// transit reports how far messages have got on their way to a member.
func (r *rig) transit(how configsyncv1.Transit, all ...message) {
	for _, m := range all {
		r.send(0, 0, &configsyncv1.Settlement{Handle: m.handle, Outcome: sent, Transit: how})
	}
}

func (r *rig) ack(all ...message) bool { return r.settle(acked, 0, all...) }

func (r *rig) heartbeat(id string, all ...*configsyncv1.Subscription) {
	_, err := r.c.Heartbeat(r.ctx(), &configsyncv1.HeartbeatRequest{Group: "G", ClientId: id, Subscriptions: all})
	r.must(err)
}

func (r *rig) describe() *configsyncv1.DescribeGroupResponse {
	resp, err := r.c.DescribeGroup(r.ctx(), &configsyncv1.DescribeGroupRequest{Group: "G"})
	r.must(err)
	return resp
}

func seconds(n int) *durationpb.Duration { return durationpb.New(time.Duration(n) * time.Second) }
