package app

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
	"github.com/tandemlog/tandem/services/storage/internal/rpc"
)

var errNotReady = errdefs.New(errdefs.Unavailable, "NOT_READY", "this node neither takes sends nor follows a master")

// state returns the role's state. A link that the upstream has granted replicates only once its raw connection is up.
func (a *app) state() mastership.State {
	st := a.role.State()
	if replicates(st.Upstream) && !a.slave.Status().Connected {
		st.Upstream.State = replication.LinkConnecting
	}
	return st
}

func replicates(up mastership.UpstreamLink) bool {
	return up.State == replication.LinkInSync || up.State == replication.LinkCatchingUp
}

// ready says whether the node does its work: a writable master, or a slave with a link.
func (a *app) ready(context.Context) error {
	st := a.state()
	if st.Writable {
		return nil
	}
	if up := st.Upstream; replicates(up) && !st.Role.IsMaster() { // a master has a link while it copies a better log
		if a.cfg.ReadyOnlyInSync && up.CannotReachSlave {
			return errNotReady.WithMsg("the master has not reached this slave at %s", a.cfg.Advertise).
				With("reason", epoch.ReasonNotAtAddress).WithRemedy("wait for DNS, or let the master call that address")
		}
		lacks := max(up.End-a.log.End(), 0)
		if a.cfg.ReadyOnlyInSync && (!st.Lineage.Complete() || lacks >= int64(a.cfg.HASlaveFallbehindMax)) {
			return errNotReady.WithMsg("this slave is catching up, and lacks %d bytes", lacks).
				With("reason", "CATCHING_UP").WithRemedy("wait before you stop another node of the group")
		}
		return nil
	}
	reason, remedy := st.Reason, st.Remedy
	if !st.Role.IsMaster() {
		reason = cmp.Or(st.Upstream.Reason, "CONNECTING")
		remedy = cmp.Or(st.Upstream.Remedy, "wait: a master is looked for")
	}
	return errNotReady.With("reason", reason).WithRemedy("%s", remedy)
}

// reasonSavedRole hinders nothing: what the config says of the role is not what holds.
const reasonSavedRole = "ROLE_NOT_AS_CONFIGURED"

// status composes the answer of Status.
func (a *app) status() *storagev1.StatusResponse {
	st := a.state()
	out := &storagev1.StatusResponse{
		Rights: a.rights.Status(), ExpiringCertificates: a.certs.ExpiringCerts(),
		Cluster: a.cfg.BrokerClusterName, BrokerName: a.cfg.BrokerName, NodeId: a.cfg.BrokerID,
		Role: rpc.Role(st.Role), Open: st.Writable, Reason: st.Reason, Remedy: st.Remedy,
		Epochs: rpc.Epochs(st.Lineage.Epochs), PromisedEpoch: st.Lineage.Promised.Number, Whole: st.Lineage.Complete(),
		LogId: a.shownLogID(st), Site: a.siteStatus(st),
		RequiredInForce: rpc.RequiredInForce(st.Lineage.GroupAcks),
		FileSize:        a.log.FileSize(), StartedAt: timestamppb.New(a.env.Machine.Started), Version: a.env.Version,
	}
	out.Failover, out.ConfirmsTables = a.failover(), a.cfg.HA.Failover
	reason, remedy := a.diskReason(st.Writable)
	if reason != "" && (st.Reason == "" || st.Reason == mastership.ReasonSlave) {
		out.Reason, out.Remedy = reason, remedy
	}
	if remedy := a.role.Sites().RemedyIfNotListed(); remedy != "" && out.GetReason() == mastership.ReasonSlave {
		out.Reason, out.Remedy = epoch.ReasonNotListed, remedy
	}
	mayDiffer := a.cfg.HA.Failover || st.Site().Standby || st.Site().Elsewhere
	if saved := st.Role.IsMaster(); !mayDiffer && saved != roles[a.cfg.BrokerRole].IsMaster() && (out.GetReason() == "" || out.GetReason() == mastership.ReasonSlave) {
		is, other := slave, "promote"
		if saved {
			is, other = a.cfg.HA.MasterRole, "demote"
		}
		out.Reason, out.Remedy = reasonSavedRole, fmt.Sprintf("nothing, if this node is to be a %s, as the last promote or demote made it: `brokerRole: %s` counts for an empty folder only. Else `tandemctl %s NODE`", is, a.cfg.BrokerRole, other)
	}
	if st.Role.IsMaster() {
		out.RequiredAcks = int32(a.cfg.HA.Required)
		out.OtherRequired = make(map[int64]int32, len(st.DifferingPeerRequiredSlaves))
		for id, n := range st.DifferingPeerRequiredSlaves {
			out.OtherRequired[id] = int32(n)
		}
	}
	a.progress(out, &st)
	out.Bottleneck = storagev1.Bottleneck(a.store.Bottleneck())
	kept, err := commitlog.ListRollbacks(a.fs, a.cfg.StorePathRootDir)
	if err != nil {
		a.statusWarning.Do(func() { a.env.Logger.Warn("kept ranges cannot be listed", slog.Any("error", err)) })
	}
	out.Rollbacks = rpc.RollbacksOf(kept)
	out.Damage = knownDamage(a.damage.Summary())
	out.Retention, out.StartedAnew = a.retentionStatus(), startedAnew(st.Upstream.MissedRange)
	out.Indexes, out.Delivery, out.Dedup = a.indexes(), a.deliveryStatus(), a.dedupStatus()
	out.TopicTable, out.ConfigSync = topicTable(a.topics.State()), a.configSyncStatus(st.Role.IsMaster())
	out.TablesNote, out.Archive = a.configLink.LatestCommittedVersions(), a.archiveStatus()
	out.GroupSize, out.Peers = int32(len(a.cfg.ownSite())), a.cfg.ownSite()
	out.ArchivedPast, out.PastFailure = a.archivedRange.Current(), a.missingArchiveFailure()
	out.UnreachedPeers = st.UnreachedPeers
	if s := st.HowEpochBegan; st.Writable && s != nil {
		out.Succession = &storagev1.Succession{
			PreviousEpoch: s.PreviousEpoch, Complete: s.Lossless, SameNode: s.SameNode, TraceParent: st.MasterChangeTraceParent(),
			OldCopyFrom: s.OldCopyFrom,
		}
	}
	out.WitnessedPairs = a.witnessedPairs()
	out.DiskForecast, out.InBroker = a.stalls.forecast.Load(), a.env.IsPart()
	a.diskStatus(out)
	return out
}

// diskStatus adds the space of the folder's disk.
func (a *app) diskStatus(out *storagev1.StatusResponse) {
	if free, err := a.fs.FreeSpace(a.cfg.StorePathRootDir); err == nil {
		out.DiskFree = free
		out.DiskUsed, _ = a.fs.UsedSpace(a.cfg.StorePathRootDir) // 0 says that it is unknown
	}
}

// progress adds the marks and the links. It reads each offset before those that it follows, so that none is shown beyond
// them while the log grows.
func (a *app) progress(out *storagev1.StatusResponse, st *mastership.State) {
	w := &storagev1.Watermarks{FirstOffset: a.log.FirstOffset()}
	w.DispatchedOffset = a.dispatch.Dispatched().Load()
	w.ReadableOffset = a.log.Readable().Load()
	if st.Role.IsMaster() {
		w.AckedOffset = a.master.Acked(a.cfg.HA.Required).Load()
		out.InSyncSlaves = int32(a.master.InSync())
	}
	for _, d := range a.role.DuplicateNodes() {
		out.DuplicateNodes = append(out.DuplicateNodes,
			&storagev1.DuplicateNode{NodeId: d.NodeID, Address: d.Address, Source: d.SourceIP, Remedy: d.Remedy})
	}
	for _, s := range a.master.Slaves() {
		if !st.Role.IsMaster() && s.State == replication.LinkDisconnected {
			continue // it was this node's slave when that was a master; a slave of a slave reports itself that it has no upstream
		}
		if s.State == replication.LinkDisconnected && slices.Contains(a.cfg.siteKeys().OtherSiteAddrs(), s.Address) {
			continue // The status of the sites reports it.
		}
		if remedy := st.UnreachableSlaveRemedies[s.NodeID]; remedy != "" {
			s.Reason, s.Remedy = epoch.ReasonNotAtAddress, remedy
		}
		for _, d := range out.GetDuplicateNodes() {
			if d.GetNodeId() == s.NodeID {
				s.Reason, s.Remedy = epoch.ReasonSameNode, d.GetRemedy()
			}
		}
		if st.Writable {
			a.noteStall(&s)
		}
		out.Slaves = append(out.Slaves, slaveStatus(s))
	}
	w.FlushedOffset = a.log.Flushed().Load()
	w.WrittenOffset = a.log.End()
	out.Watermarks = w
	if !st.Role.IsMaster() {
		out.Upstream = a.upstream(st.Upstream)
	}
}

// failover is nil without ha.failover.
func (a *app) failover() *storagev1.FailoverStatus {
	r, on := a.role.Readiness()
	if !on {
		return nil
	}
	return &storagev1.FailoverStatus{
		GroupReady: r.NotReadyReason == "", GroupReason: r.NotReadyReason, GroupRemedy: r.NotReadyRemedy,
		Obstacle: r.TakeoverObstacle, ObstacleRemedy: r.ObstacleRemedy, CandidateEpoch: r.CandidateEpoch,
		Silence: durationpb.New(r.MasterSilence), Timeout: durationpb.New(a.cfg.HA.FailoverTimeout),
		Priority: int32(a.cfg.HA.Priority), PeersWithoutConfigSync: r.PeersWithoutConfigSync,
		Witness: a.witnessStatus(), MasterServes: r.MasterServes, FlushDelay: a.flushDelay(r),
	}
}

// harmlessFlushDelay is how long RocketMQ's clients wait for a send.
const harmlessFlushDelay = 3 * time.Second

// flushDelay is nil unless this node would have to flush for long before it could confirm puts without the other node
// of its pair. In a larger group no failover waits for the flush.
func (a *app) flushDelay(r epoch.Readiness) *durationpb.Duration {
	if d := a.log.UnflushedTime(); a.cfg.HA.Witness != "" && r.NotReadyReason == "" && d > harmlessFlushDelay {
		return durationpb.New(d.Round(time.Second))
	}
	return nil
}

func (a *app) upstream(u mastership.UpstreamLink) *storagev1.UpstreamStatus {
	raw := a.slave.Status()
	out := &storagev1.UpstreamStatus{
		Address: u.Address, State: storagev1.LinkState(u.State), EndOffset: u.End, ReadableOffset: u.ReadableEnd,
		LagBytes: max(u.End-a.log.End(), 0), Reason: u.Reason, Remedy: u.Remedy, Connects: u.ConnectCount, DroppedBytes: u.BytesDroppedForGood,
		LastReceive: grpcx.Timestamp(raw.LastReceive), ConnectedAt: grpcx.Timestamp(raw.ConnectedAt),
	}
	if out.Reason == "" && raw.Reason != "" && !raw.Connected {
		out.Reason, out.Remedy = raw.Reason, cmp.Or(raw.Remedy, mastership.DefaultRemedy(raw.Reason))
	}
	return out
}

func slaveStatus(s replication.SlaveStatus) *storagev1.SlaveStatus {
	return &storagev1.SlaveStatus{
		NodeId: s.NodeID, Address: s.Address, State: storagev1.LinkState(s.State), AckedOffset: s.Acked, SentOffset: s.Sent,
		LagBytes: s.LagBytes, Lag: durationpb.New(s.Lag), LastReport: grpcx.Timestamp(s.LastReport),
		ConnectedAt: grpcx.Timestamp(s.Connected),
		InSync:      s.InSync, Legacy: s.Legacy, Tls: s.TLS, Reason: s.Reason,
		Remedy: cmp.Or(s.Remedy, mastership.DefaultRemedy(s.Reason)),
	}
}

// topicTable is nil without a configsync.
func topicTable(st topics.State) *storagev1.TopicTableStatus {
	if st.ConfigSyncAddress == "" {
		return nil
	}
	return &storagev1.TopicTableStatus{
		Address: st.ConfigSyncAddress, Current: st.UpToDate, Known: st.HasTable, Topics: int64(st.TopicCount),
		UpdatedAt: grpcx.Timestamp(st.LastAnswerAt),
		Reason:    st.Reason, Remedy: st.Remedy,
	}
}

// knownDamage is nil when there is none.
func knownDamage(k check.DamageSummary) *storagev1.KnownDamage {
	if k.RecordCount+k.UnitCount == 0 {
		return nil
	}
	out := &storagev1.KnownDamage{Records: k.RecordCount, Units: k.UnitCount}
	for _, p := range k.Places {
		out.Places = append(out.Places,
			&storagev1.DamagedPlace{FromOffset: p.From, ToOffset: p.To, Unit: p.UnitName, FoundBy: p.FoundBy})
	}
	return out
}
