package rpc

import (
	"google.golang.org/protobuf/types/known/durationpb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// Epochs is the wire form of an epoch list.
func Epochs(l epochs.History) []*storagev1.Epoch {
	out, entries := make([]*storagev1.Epoch, len(l)), make([]storagev1.Epoch, len(l))
	for i, e := range l {
		entries[i] = storagev1.Epoch{Epoch: e.Epoch, StartOffset: e.Start, Id: e.ID}
		out[i] = &entries[i]
	}
	return out
}

// epochsFromWire returns ErrBadList for a list that no storage can have.
func epochsFromWire(es []*storagev1.Epoch) (epochs.History, error) {
	l := epochs.FromProto(es)
	return l, epoch.CheckHistory(l)
}

func stateToWire(h epoch.PeerState) *storagev1.PromiseResponse {
	return &storagev1.PromiseResponse{
		NodeId: h.NodeID, Epochs: Epochs(h.Epochs), PromisedEpoch: h.Promised.Number, PromisedId: h.Promised.ID,
		EndOffset: h.End, FirstOffset: h.First, Whole: h.Complete, Promised: h.GavePromise,
		OpenMaster: h.WritableMaster,
		HaAddress:  h.HAAddress, FileSize: h.FileSize, Empty: h.LacksHistory, Required: int32(h.RequiredSlaves),
		RequiredInForce: RequiredInForce(h.GroupAcks), Ballot: ballotToWire(h.Ballot),
		ProcessId: h.ProcessID, WitnessProcessId: h.WitnessProcessID, Clock: h.ClockMillis,
		SiteNote: siteNoteToWire(h.Site), WithoutPeers: h.ListsNoPeers, CallerUnlisted: h.CallerUnlisted,
		RivalAddress: h.UnlistedMasterAddr, HeldOffset: h.DurableEnd, Survivors: h.PromotionSurvivors,
		VouchedEpoch: h.VouchedEpoch, Stamps: stampsToWire(h.Stamps),
	}
}

// RequiredInForce is the wire form of r, nil where nothing is known.
func RequiredInForce(r epoch.RequiredAcks) *storagev1.RequiredInForce {
	if r == (epoch.RequiredAcks{}) {
		return nil
	}
	return &storagev1.RequiredInForce{Least: int32(r.Min), Most: int32(r.Max), Witness: r.WitnessRecordID}
}

func requiredFromWire(r *storagev1.RequiredInForce) epoch.RequiredAcks {
	return epoch.RequiredAcks{Min: int(r.GetLeast()), Max: int(r.GetMost()), WitnessRecordID: r.GetWitness()}
}

func stateFromWire(r *storagev1.PromiseResponse) (epoch.PeerState, error) {
	l, err := epochsFromWire(r.GetEpochs())
	return epoch.PeerState{
		NodeID: r.GetNodeId(), Epochs: l, Promised: epochs.Key{Number: r.GetPromisedEpoch(), ID: r.GetPromisedId()},
		End: r.GetEndOffset(), First: r.GetFirstOffset(), Complete: r.GetWhole(), GavePromise: r.GetPromised(),
		WritableMaster: r.GetOpenMaster(), HAAddress: r.GetHaAddress(), FileSize: r.GetFileSize(), LacksHistory: r.GetEmpty(),
		RequiredSlaves: int(r.GetRequired()), GroupAcks: requiredFromWire(r.GetRequiredInForce()),
		ProcessID: r.GetProcessId(), WitnessProcessID: r.GetWitnessProcessId(), ClockMillis: r.GetClock(),
		Ballot: ballotFromWire(r.GetBallot()),
		Site:   siteNoteFromWire(r.GetSiteNote()), ListsNoPeers: r.GetWithoutPeers(),
		CallerUnlisted: r.GetCallerUnlisted(), UnlistedMasterAddr: r.GetRivalAddress(), DurableEnd: r.GetHeldOffset(),
		PromotionSurvivors: r.GetSurvivors(), VouchedEpoch: r.GetVouchedEpoch(), Stamps: stampsFromWire(r.GetStamps()),
	}, err
}

func ballotToWire(b epoch.Ballot) *storagev1.Ballot {
	if !b.HasFailover {
		return nil
	}
	return &storagev1.Ballot{
		Members: b.Members, Agreed: b.MembersAgreed, Votes: b.GrantsVote, CannotServe: b.CannotServeReason,
		FollowsCaller: b.FollowsCaller, Priority: int32(b.Priority), CandidateEpoch: b.CandidateEpoch,
		Obstacle: b.TakeoverObstacle, ConfigSync: storagev1.ConfigSyncState(b.ConfigSync), TablesSum: b.Tables.Checksum,
		TablesChanges: b.Tables.ChangeCount,
		TablesBehind:  b.TablesBehind, Alone: b.ConfirmsAlone, SaveTime: durationpb.New(b.SlowestSave),
	}
}

func ballotFromWire(b *storagev1.Ballot) epoch.Ballot {
	return epoch.Ballot{
		HasFailover: b != nil, Members: b.GetMembers(), MembersAgreed: b.GetAgreed(), GrantsVote: b.GetVotes(),
		CannotServeReason: b.GetCannotServe(), FollowsCaller: b.GetFollowsCaller(), Priority: int(b.GetPriority()),
		CandidateEpoch: b.GetCandidateEpoch(), TakeoverObstacle: b.GetObstacle(), ConfirmsAlone: b.GetAlone(),
		ConfigSync: epoch.ConfigSyncState(b.GetConfigSync()), SlowestSave: b.GetSaveTime().AsDuration(),
		Tables:       epoch.TablesDigest{Checksum: b.GetTablesSum(), ChangeCount: b.GetTablesChanges()},
		TablesBehind: b.GetTablesBehind(),
	}
}

func promiseToWire(p epoch.PromiseRequest) *storagev1.PromiseRequest {
	return &storagev1.PromiseRequest{
		Cluster: p.Cluster, BrokerName: p.BrokerName, NodeId: p.NodeID, Epoch: p.Epoch.Number, Id: p.Epoch.ID,
		Required: int32(p.RequiredSlaves), ProcessId: p.ProcessID, Address: p.Address, Identify: p.IdentifyOnly,
		Automatic: p.IsElection, KnownEpoch: p.HighestEpoch, WasMaster: p.WasMaster,
		WritableMaster: p.WritableMaster, SiteNote: siteNoteToWire(p.Site),
		Members: p.Members, FirstEpoch: Epochs(epochs.History{p.FirstEpoch})[0], Stopping: p.Stopping,
		Claim: claimToWire(p.MasterClaim), Stamps: stampsToWire(p.Stamps),
	}
}

func promiseFromWire(r *storagev1.PromiseRequest) epoch.PromiseRequest {
	return epoch.PromiseRequest{
		Cluster: r.GetCluster(), BrokerName: r.GetBrokerName(), NodeID: r.GetNodeId(),
		Epoch: epochs.Key{Number: r.GetEpoch(), ID: r.GetId()}, RequiredSlaves: int(r.GetRequired()),
		ProcessID: r.GetProcessId(), Address: r.GetAddress(), IdentifyOnly: r.GetIdentify(),
		Site:       siteNoteFromWire(r.GetSiteNote()),
		IsElection: r.GetAutomatic(), HighestEpoch: r.GetKnownEpoch(), WasMaster: r.GetWasMaster(),
		WritableMaster: r.GetWritableMaster(), Members: r.GetMembers(),
		FirstEpoch: epochs.EntryFromProto(r.GetFirstEpoch()),
		Stopping:   r.GetStopping(), MasterClaim: claimFromWire(r.GetClaim()), Stamps: stampsFromWire(r.GetStamps()),
	}
}

func stampsToWire(n epoch.StampNote) *storagev1.StampNote {
	if n.LogID == 0 {
		return nil
	}
	return &storagev1.StampNote{
		LogId: n.LogID, Own: n.Own, Seen: n.Seen, Diverged: n.Diverged, DivergedAt: n.DivergedAt, Checked: n.Checked,
	}
}

func stampsFromWire(n *storagev1.StampNote) epoch.StampNote {
	return epoch.StampNote{
		LogID: n.GetLogId(), Own: n.GetOwn(), Seen: n.GetSeen(), Diverged: n.GetDiverged(),
		DivergedAt: n.GetDivergedAt(), Checked: n.GetChecked(),
	}
}

func claimToWire(c epoch.MasterClaim) *storagev1.Claim {
	if c.Address == "" {
		return nil
	}
	return &storagev1.Claim{Address: c.Address, Epoch: c.Epoch.Number, Id: c.Epoch.ID, Confirms: c.ConfirmsPuts}
}

func claimFromWire(c *storagev1.Claim) epoch.MasterClaim {
	key := epochs.Key{Number: c.GetEpoch(), ID: c.GetId()}
	return epoch.MasterClaim{Address: c.GetAddress(), Epoch: key, ConfirmsPuts: c.GetConfirms()}
}

func followToWire(r epoch.FollowRequest) *storagev1.FollowRequest {
	return &storagev1.FollowRequest{
		Cluster: r.Cluster, BrokerName: r.BrokerName, NodeId: r.NodeID, Address: r.Address, Epochs: Epochs(r.Epochs),
		PromisedEpoch: r.Promised.Number, PromisedId: r.Promised.ID, EndOffset: r.End, FirstOffset: r.First,
		FileSize: r.FileSize, TailChecksum: r.TailChecksum, TailSize: r.TailSize, MaxFrameSize: r.MaxFrame,
		Flushes: r.AcksAfterFlush, Identifies: true, // Version 0.9.0 reads Identifies.
		Downstream: r.DownstreamIDs, ComparedTo: r.EqualUpTo, ProcessId: r.ProcessID, Tls: r.SupportsTLS,
	}
}

func followFromWire(r *storagev1.FollowRequest) (epoch.FollowRequest, error) {
	l, err := epochsFromWire(r.GetEpochs())
	return epoch.FollowRequest{
		Cluster: r.GetCluster(), BrokerName: r.GetBrokerName(), NodeID: r.GetNodeId(), Address: r.GetAddress(), Epochs: l,
		Promised: epochs.Key{Number: r.GetPromisedEpoch(), ID: r.GetPromisedId()},
		End:      r.GetEndOffset(), First: r.GetFirstOffset(), FileSize: r.GetFileSize(), TailChecksum: r.GetTailChecksum(),
		TailSize: r.GetTailSize(), MaxFrame: r.GetMaxFrameSize(), AcksAfterFlush: r.GetFlushes(),
		DownstreamIDs: r.GetDownstream(), EqualUpTo: r.GetComparedTo(), ProcessID: r.GetProcessId(),
		SupportsTLS: r.GetTls(),
	}, err
}

func answerToWire(a epoch.FollowAnswer) *storagev1.FollowResponse {
	return &storagev1.FollowResponse{
		Action: storagev1.FollowAction(a.Action), Offset: a.Offset, Reason: a.Reason, Remedy: a.Remedy,
		Epochs: Epochs(a.Epochs), FileSize: a.FileSize, FrameSize: a.FrameSize, Token: a.LinkToken[:], HaAddress: a.HAAddress,
		ReadableOffset: a.ReadableEnd, EndOffset: a.End, OpenMaster: a.WritableMaster, Upstream: a.PathToMaster, FirstOffset: a.FirstOffset,
		Elected: a.EpochHasMajority, RequiredInForce: RequiredInForce(a.GroupAcks), Tls: a.RequiresTLS,
		SyncMaster: a.SyncMaster,
	}
}

func answerFromWire(r *storagev1.FollowResponse) (epoch.FollowAnswer, error) {
	l, err := epochsFromWire(r.GetEpochs())
	if err != nil {
		return epoch.FollowAnswer{}, err
	}
	a := epoch.FollowAnswer{
		Action: epoch.FollowAction(r.GetAction()), Offset: r.GetOffset(), Reason: r.GetReason(), Remedy: r.GetRemedy(),
		Epochs: l, FileSize: r.GetFileSize(), FrameSize: r.GetFrameSize(), HAAddress: r.GetHaAddress(),
		ReadableEnd: r.GetReadableOffset(), End: r.GetEndOffset(), WritableMaster: r.GetOpenMaster(), PathToMaster: r.GetUpstream(), FirstOffset: r.GetFirstOffset(),
		EpochHasMajority: r.GetElected(), GroupAcks: requiredFromWire(r.GetRequiredInForce()), RequiresTLS: r.GetTls(),
		SyncMaster: r.GetSyncMaster(),
	}
	if t := r.GetToken(); len(t) != 0 && len(t) != len(a.LinkToken) {
		return a, errdefs.Invalid("token", "has %d bytes, want %d", len(t), len(a.LinkToken))
	}
	copy(a.LinkToken[:], r.GetToken())
	return a, nil
}
