package configlink

import (
	"cmp"
	"fmt"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/metadata/tableversion"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics"
)

// Reasons of a HealthReport.
const (
	ReasonDown         = "CONFIG_SYNC_DOWN"
	ReasonUnfit        = "CONFIG_SYNC_UNFIT"
	ReasonNotLeading   = "CONFIG_SYNC_NOT_LEADING"
	ReasonNotFollowing = "CONFIG_SYNC_NOT_FOLLOWING"
	ReasonTableStale   = "TOPIC_TABLE_STALE"
	ReasonTableNotUsed = "TOPIC_TABLE_NOT_USED"
)

// HealthReport says what is wrong with the config sync node at Address, and what to do. Reason is empty if nothing is.
type HealthReport struct{ Address, Reason, Remedy string }

func topicTableIgnoredReport(addr string) HealthReport {
	return HealthReport{addr, ReasonTableNotUsed, "this storage ignores the queues and permissions of topics, so messages " +
		"can land where no group reads: set configsync.address: " + addr + " and restart it"}
}

// probeResult is what one probe has shown.
type probeResult struct {
	nodeState    epoch.ConfigSyncProbe
	health       HealthReport
	hasFixedRole bool // the node takes its role from no storage
	// versions are nil unless the node is this storage's own.
	versions             *storagev1.TableVersions
	leadsWithoutFollower bool
}

// interpretProbe evaluates the answer to a probe, or its error.
func (o Options) interpretProbe(
	role StorageRole, table topics.State, st *configsyncv1.StatusResponse, err error,
) probeResult {
	if err != nil && errdefs.ClassOf(err) != errdefs.Unimplemented { // The table's state reports a wrong service.
		remedy := "start it, or correct configsync.address" + o.outageImpactText(role)
		return probeResult{health: HealthReport{o.ConfigSyncAddress, ReasonDown, remedy}}
	}
	ours := st.GetCluster() == o.Cluster && st.GetBrokerName() == o.BrokerName
	f := probeResult{
		hasFixedRole: st.GetStorageAddress() == "" && (ours || st == nil),
		health:       HealthReport{Address: o.ConfigSyncAddress},
	}
	tables, follows, broken := digestTables(st)
	own := !f.hasFixedRole && ours && st.GetNodeId() == o.NodeID // Storages may share a node, which leads with only one.
	if own {
		f.versions, f.leadsWithoutFollower = tableversion.FromStatus(st), st.GetUnfollowed()
	}
	unfit, stalled := "", own && st.GetReason() == epoch.ReasonDiskStalled
	switch reason := st.GetReason(); {
	case f.hasFixedRole:
	case !ours:
		unfit = fmt.Sprintf("it belongs to %s of cluster %s: correct configsync.address",
			st.GetBrokerName(), st.GetCluster())
	case stalled, own && (reason == "STORAGE_UNREACHABLE" || reason == "OTHER_STORAGE" || reason == "STARTING"):
		unfit = reason + ": " + st.GetRemedy()
	default:
		unfit = broken
	}
	f.nodeState = epoch.ConfigSyncProbe{
		Answered: true, ProcessID: st.GetStartedAt().AsTime().UnixNano(), CanLead: own && unfit == "",
		ServesConsumers: f.hasFixedRole || ours && !stalled && st.GetOpen() && st.GetEpoch() == role.WritableEpoch,
		FollowsLeader:   ours && follows, Tables: tables,
	}
	switch r := &f.health; {
	case unfit != "":
		r.Reason, r.Remedy = ReasonUnfit, unfit+o.outageImpactText(role)
	case role.WritableEpoch > 0 && !f.nodeState.ServesConsumers && !own:
		r.Reason, r.Remedy = ReasonNotLeading,
			fmt.Sprintf("it is that of node %d: give each storage its own", st.GetNodeId())+o.outageImpactText(role)
	case role.WritableEpoch > 0 && !f.nodeState.ServesConsumers:
		r.Reason, r.Remedy = ReasonNotLeading, st.GetReason()+": "+st.GetRemedy()+o.outageImpactText(role)
	case role.IsConnectedSlave && own && !follows:
		r.Reason, r.Remedy = ReasonNotFollowing, "`tandemctl config status` says why its tables are not in sync"
	case !table.UpToDate:
		r.Reason, r.Remedy = ReasonTableStale, table.Reason+": "+table.Remedy
	}
	return f
}

// outageImpactText ends a remedy with what follows from a config sync node that cannot lead.
func (o Options) outageImpactText(role StorageRole) string {
	const stopped = ". Until then topics cannot be changed, and consumers wait or go on at a slave"
	switch {
	case role.WritableEpoch == 0:
		return ". If this storage became master now, consumers would wait or go on at a slave"
	case o.AutoFailover:
		return fmt.Sprintf("%s. This master hands over by itself, after ha.configSyncTimeout (%v), to a slave whose "+
			"config sync node has been up as long and has all changes of the tables", stopped, o.ConfigSyncTimeout)
	}
	return stopped + ". `tandemctl promote` of a slave that has its config sync node helps too"
}

// digestTables sums up topics and groups: their state, whether both are in sync with a leader, and why one is broken.
func digestTables(st *configsyncv1.StatusResponse) (t epoch.TablesDigest, follows bool, broken string) {
	inSync := 0
	for _, k := range st.GetKinds() {
		if k.GetKind() != configsyncv1.Kind_KIND_TOPICS && k.GetKind() != configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS {
			continue
		}
		t.Checksum += k.GetVersion().GetSum()
		t.ChangeCount += k.GetVersion().GetDataVersion().GetCounter()
		if k.GetState() == configsyncv1.SyncState_SYNC_STATE_IN_SYNC {
			inSync++
		}
		if k.GetState() == configsyncv1.SyncState_SYNC_STATE_BROKEN {
			broken = cmp.Or(k.GetLastError(), "a table is broken")
		}
	}
	return t, inSync == 2, broken
}
