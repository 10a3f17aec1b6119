package configlink_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/configlink"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics/chunk"
)

// rig is a link of the master of epoch 2, whose config sync node leads.
type rig struct {
	*configlink.Link
	t    *testing.T
	disk vfs.FS

	mu     sync.Mutex
	status *configsyncv1.StatusResponse // nil: dead
	frozen bool
	role   configlink.StorageRole
	table  topics.State
}

func start(t *testing.T, address string, change func(*rig)) *rig {
	r := &rig{
		t: t, disk: memfs.New(), role: configlink.StorageRole{WritableEpoch: 2},
		table: topics.State{UpToDate: true, HasTable: true, Version: chunk.Version{Epoch: 2}},
		status: &configsyncv1.StatusResponse{
			Cluster: "c", BrokerName: "a", NodeId: 1, StorageAddress: "s:1", Open: true, Epoch: 2,
			Kinds: []*configsyncv1.KindStatus{
				{Kind: configsyncv1.Kind_KIND_TOPICS}, {Kind: configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS},
			},
		},
	}
	change(r)
	var err error
	r.Link, err = configlink.New(configlink.Options{
		Cluster: "c", BrokerName: "a", NodeID: 1, ConfigSyncAddress: address, FetchStatus: r.ask, TopicTable: r,
		AutoFailover: true,
		FS:           r.disk, Root: "/", ConfigSyncTimeout: 10 * time.Second, Log: slog.New(slog.DiscardHandler),
		StorageRole: func() (role configlink.StorageRole) { r.with(func() { role = r.role }); return role },
	})
	if err != nil {
		t.Fatal(err)
	}
	if address != "" {
		go r.Run(t.Context())
	}
	return r
}

func (r *rig) with(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func (r *rig) ask(ctx context.Context) (st *configsyncv1.StatusResponse, err error) {
	frozen := false
	r.with(func() { st, frozen = proto.CloneOf(r.status), r.frozen })
	if frozen {
		<-ctx.Done()
	}
	if st == nil || frozen {
		return nil, errdefs.New(errdefs.Unavailable, "UNREACHABLE", "no answer")
	}
	return st, nil
}

func (r *rig) State() (s topics.State) {
	r.with(func() { s = r.table })
	return s
}

func (*rig) ReadableQueue(_ string, queueID int32) int32 { return queueID % 4 }

func (r *rig) wait(d time.Duration) { backoff.Sleep(r.t.Context(), d) }

func asSlave(r *rig) {
	r.role, r.status.Open, r.status.Reason = configlink.StorageRole{IsConnectedSlave: true}, false, "SLAVE"
	for _, k := range r.status.GetKinds() {
		k.State = configsyncv1.SyncState_SYNC_STATE_IN_SYNC
	}
}

func TestWhatProbesShow(t *testing.T) {
	const never = time.Hour
	for name, tc := range map[string]struct {
		change  func(*rig)
		reason  string
		state   epoch.ConfigSyncState
		overdue time.Duration
	}{
		"it leads":   {func(*rig) {}, "", epoch.SyncSteady, never},
		"it follows": {asSlave, "", epoch.SyncSteady, never},
		"dead":       {func(r *rig) { r.status = nil }, configlink.ReasonDown, epoch.SyncDown, 10 * time.Second},
		"frozen":     {func(r *rig) { r.frozen = true }, configlink.ReasonDown, epoch.SyncDown, 12 * time.Second},
		"a slave's is dead": {
			func(r *rig) { asSlave(r); r.status = nil }, configlink.ReasonDown, epoch.SyncDown, never,
		},
		"it never leads": {
			func(r *rig) { r.status.Open = false }, configlink.ReasonNotLeading, epoch.SyncDown, 20 * time.Second,
		},
		"it leads an old epoch": {
			func(r *rig) { r.status.Epoch = 1 }, configlink.ReasonNotLeading, epoch.SyncDown, 20 * time.Second,
		},
		"its disk hangs": {
			func(r *rig) { r.status.Reason = "DISK_STALLED" }, configlink.ReasonUnfit, epoch.SyncDown, 20 * time.Second,
		},
		"it is another group's": {
			func(r *rig) { r.status.BrokerName = "b" }, configlink.ReasonUnfit, epoch.SyncDown, 20 * time.Second,
		},
		"it does not reach its storage": {
			func(r *rig) { asSlave(r); r.status.Reason = "STORAGE_UNREACHABLE" }, configlink.ReasonUnfit, epoch.SyncDown, never,
		},
		"a table is broken": {
			func(r *rig) { asSlave(r); r.status.Kinds[1].State = configsyncv1.SyncState_SYNC_STATE_BROKEN },
			configlink.ReasonUnfit, epoch.SyncDown, never,
		},
		"it finds no leader": {
			func(r *rig) { asSlave(r); r.status.Kinds[0].State = configsyncv1.SyncState_SYNC_STATE_FAILED },
			configlink.ReasonNotFollowing, epoch.SyncSteady, never,
		},
		"a slave shares the master's": {func(r *rig) { asSlave(r); r.status.NodeId = 0 }, "", epoch.SyncDown, never},
		"its role is fixed": {
			func(r *rig) { r.status.StorageAddress, r.status.Epoch = "", 7 }, "", epoch.SyncNotConfigured, never,
		},
		"its table is refused": {
			func(r *rig) { r.table.UpToDate = false }, configlink.ReasonTableStale, epoch.SyncSteady, never,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, overdue := start(t, "c:1", tc.change), never
			for at := time.Duration(0); at < 30*time.Second; at += 100 * time.Millisecond {
				if r.StateForElection().LeaderlessEpoch == 2 {
					overdue = min(overdue, at)
				}
				if got := r.Health().Reason; at == 3*time.Second && (got != "") != (tc.reason == configlink.ReasonDown) {
					t.Errorf("%s: the reason is %q while it may be about to lead", name, got)
				}
				r.wait(100 * time.Millisecond)
			}
			report, state := r.Health(), r.StateForElection().State
			if report.Reason != tc.reason || state != tc.state || overdue < tc.overdue || overdue > tc.overdue+3*time.Second {
				t.Errorf("%s: %+v, state %d, overdue after %v", name, report, state, overdue)
			}
		})
	}
}

func TestAStorageThatIgnoresItsConfigSyncNode(t *testing.T) {
	r := start(t, "", func(*rig) {})
	if queue, _ := r.QueueForDueMessage(t.Context(), "t", 3); r.Health() != (configlink.HealthReport{}) || queue != 3 {
		t.Errorf("alone: %+v, queue %d", r.Health(), queue)
	}
	r.OnRoleWatcherChange("c:1")
	if got := r.Health(); got.Reason != configlink.ReasonTableNotUsed || !strings.Contains(got.Remedy, "address: c:1") {
		t.Errorf("%+v", got)
	}
}

func TestANewMasterWaitsForTheTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, "c:1", func(*rig) {})
		expect := func(what string, want int32, after time.Duration) {
			t.Helper()
			began := time.Now()
			queue, err := r.QueueForDueMessage(t.Context(), "t", 7)
			if took := time.Since(began); queue != want || err != nil || took < after || took > after+50*time.Millisecond {
				t.Errorf("%s: queue %d, %v, after %v", what, queue, err, took)
			}
		}
		expect("the table is of this epoch", 3, 0)
		r.with(func() { r.status, r.table.UpToDate = nil, false })
		r.wait(time.Minute)
		expect("no other node can have changed it", 3, 0)
		r.with(func() { r.role.WritableEpoch = 3 })
		time.AfterFunc(time.Second, func() { r.with(func() { r.table.Version.Epoch = 3 }) })
		expect("it comes", 3, time.Second)
		r.with(func() { r.role.WritableEpoch = 4 })
		expect("it does not come", 0, 5*time.Second)
		expect("the wait is over", 0, 0)
	})
}

func TestOnlyACoordinatorThatIsOnItsWayIsAwaited(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*rig)
		want   time.Duration
	}{
		"it is established":       {func(*rig) {}, 0},
		"the node is dead":        {func(r *rig) { r.status = nil }, 0},
		"the node is another's":   {func(r *rig) { r.status.Open, r.status.NodeId = false, 2 }, 0},
		"the node does not lead":  {func(r *rig) { r.status.Open = false }, time.Second},
		"it leads an older epoch": {func(r *rig) { r.status.Epoch = 1 }, time.Second},
		"it is starting":          {func(r *rig) { r.status.CoordinatorStarting = true }, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, began := start(t, "c:1", tc.change), time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if r.AwaitCoordinator(ctx, 2); time.Since(began) != tc.want {
				t.Errorf("%s: waited for %v, want %v", name, time.Since(began), tc.want)
			}
		})
	}
}
