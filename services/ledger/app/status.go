package app

import (
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/telemetry"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/push"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/peer"
)

// started is when this process began.
var started = time.Now()

var errNotReady = errdefs.New(errdefs.Unavailable, "NOT_READY", "this node does not take part in a group with a leader")

// ready says whether the node does its work: it has its vote and a leader, or leads.
func (a *app) ready(ctx context.Context) error {
	s, err := a.node.Status(ctx)
	if err != nil {
		return err
	}
	if reason, remedy := a.problemOf(&s); reason != "" {
		return errNotReady.With("reason", reason).WithRemedy("%s", remedy)
	}
	return nil
}

var (
	roles = map[consensus.Role]ledgerv1.Role{
		consensus.Follower: ledgerv1.Role_ROLE_FOLLOWER, consensus.PreCandidate: ledgerv1.Role_ROLE_PRE_CANDIDATE,
		consensus.Candidate: ledgerv1.Role_ROLE_CANDIDATE, consensus.Leader: ledgerv1.Role_ROLE_LEADER,
	}
	pushStates = map[push.State]ledgerv1.PushState{
		push.Comparing: ledgerv1.PushState_PUSH_STATE_COMPARE, push.Truncating: ledgerv1.PushState_PUSH_STATE_TRUNCATE,
		push.Appending: ledgerv1.PushState_PUSH_STATE_APPEND,
	}
)

// Status implements rpc.Operator.
func (a *app) Status(ctx context.Context) (*ledgerv1.StatusResponse, error) {
	s, err := a.node.Status(ctx)
	if err != nil {
		return nil, err
	}
	c, addresses := a.cfg, addressesOf(s.Record)
	synced := a.log.Synced() // before the last index, which it must not pass while the log grows
	out := &ledgerv1.StatusResponse{
		Rights: a.rights.Status(), ExpiringCertificates: a.certs.ExpiringCerts(),
		Group: c.Group, Id: c.SelfID, Address: addresses[s.ID], Role: roles[s.Role], Term: int64(s.Term), Vote: string(s.Vote),
		Leader: string(s.Leader), LeaderAddress: addresses[s.Leader], Voter: s.Voter, FirstIndex: int64(a.log.First()),
		LastIndex: int64(a.log.Last()), CommittedIndex: int64(s.Committed), SyncedIndex: int64(synced),
		FlushMode: ledgerv1.FlushMode_FLUSH_MODE_SYNC, Lease: s.UnderLease, Transferee: string(s.Transferee), Refused: a.refused.Counts(),
		DroppedMessages: int64(s.Dropped), DiskFullRefusals: int64(s.NoRoom), LogSize: a.log.Size(),
		StartedAt: timestamppb.New(started), Version: a.env.Version, Elections: int64(s.Counters.Elections),
		PushRetries: int64(s.Counters.Retries), WindowStart: int64(a.appender.WindowStart()),
		DiskFullTransfers: int64(s.HandedOver), DiskFull: s.DiskFull != nil || s.NoSpace != nil,
		Floor: int64(a.node.Purgeable().Floor), Generation: peer.EncodeGeneration(s.Generation),
		Members: peer.EncodeMembers(s.Record), MembersIndex: int64(s.Record.At.Index), Key: uint64(s.Key),
		GroupId: new(s.Group.ID), GroupIdSettled: s.Group.Settled, ClaimedBy: string(a.claimedBy()),
	}
	if s.Async {
		out.FlushMode = ledgerv1.FlushMode_FLUSH_MODE_ASYNC
	}
	for r, n := range s.Counters.Refused {
		if n > 0 {
			out.Refused[strings.TrimPrefix(ledgerv1.Reason(r).String(), "REASON_")] += int64(n)
		}
	}
	out.Reason, out.Remedy = a.problemOf(&s)
	a.contradictions(out, &s)
	a.unusedPeers(out, &s)
	a.superseded(out, &s)
	a.reportDamage(out)
	if free, err := a.fs.FreeSpace(c.StorePath); err == nil {
		out.DiskFree = free
	}
	a.followers(out, s.Peers)
	return out, nil
}

// followers adds the other members: what the connections show and, on a leader, what it knows of them.
func (a *app) followers(out *ledgerv1.StatusResponse, peers []consensus.PeerStatus) {
	known := map[raft.NodeID]consensus.PeerStatus{}
	for _, p := range peers {
		known[p.ID] = p
	}
	for _, m := range out.GetMembers() {
		id := raft.NodeID(m.GetId())
		if string(id) == a.cfg.SelfID {
			continue
		}
		l := a.transport.Status(id)
		f := &ledgerv1.Follower{
			Id: string(id), Address: l.Address, Connected: l.Connected, DroppedMessages: l.Dropped, MatchIndex: int64(raft.NoIndex),
			CommittedIndex: int64(raft.NoIndex),
		}
		if l.Err != nil {
			f.LastError, f.LastErrorReason, f.LastErrorTime = l.Err.Error(), errdefs.ReasonOf(l.Err), timestamppb.New(l.ErrTime)
		}
		if p, ok := known[id]; ok {
			f.State, f.MatchIndex, f.NextIndex, f.Lag = pushStates[p.State], int64(p.Match), int64(p.Next), int64(p.Lag)
			f.CommittedIndex, f.InflightEntries, f.InflightBytes = int64(p.Commit), int64(p.InflightEntries), p.InflightBytes
			f.Silent = durationpb.New(time.Duration(p.Silent) * time.Millisecond)
			f.Learner, f.Refused, f.Resets = p.Learner, ledgerv1.Reason(p.Refused), int64(p.Resets)
		}
		out.Followers = append(out.Followers, f)
	}
}

// openMetrics makes the gauges of this node's state and of the free space on its disk.
func (a *app) openMetrics() error {
	set, soft := instrument.New(a.env.MeterProvider.Meter(scope+"node")), a.node.Soft
	set.Gauge("ledger.role", "{role}", "0 follower, 1 pre-candidate, 2 candidate, 3 leader",
		func() int64 { return int64(soft().Role) })
	set.Gauge("ledger.term", "{term}", "Current term", func() int64 { return int64(soft().Term) })
	set.Gauge("ledger.voter", "{member}", "1 while this node has a vote, else 0",
		func() int64 { return instrument.OneIf(soft().Voter) })
	set.Gauge("ledger.leader.known", "{leader}", "1 while this node knows a leader, else 0",
		func() int64 { return instrument.OneIf(soft().Leader != "") })
	set.Gauge("ledger.index.committed", "{entry}", "Index of the last committed entry", a.node.Committed().Load)
	set.Gauge("ledger.index.last", "{entry}", "Index of the last entry", func() int64 { return int64(a.log.Last()) })
	set.Gauge("ledger.index.first", "{entry}", "Index of the first entry", func() int64 { return int64(a.log.First()) })
	set.Gauge("ledger.log.size", "By", "Bytes from the first entry to the end of the log", a.log.Size)
	set.Gauge("ledger.damage.known", "{entry}", "Damaged entries that reads have met",
		func() int64 { return int64(len(a.log.Damaged())) })
	set.Gauge("ledger.disk_full.transfers", "{transfer}", "Leaderships that were handed over because the disk was full",
		func() int64 { return int64(a.node.HandedOver()) })
	return errors.Join(set.Err(), telemetry.MeasureDisk(a.env.MeterProvider, a.fs, a.cfg.StorePath))
}

// measureFlushes makes the histogram of the log's flushes, and returns the function that records one.
func (a *app) measureFlushes() (func(time.Duration), error) {
	set := instrument.New(a.env.MeterProvider.Meter(scope + "entrylog"))
	flushes := set.Seconds("ledger.log.flush.duration", "Time of one flush of the log",
		0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10)
	return func(took time.Duration) { flushes.Record(context.Background(), took.Seconds()) }, set.Err()
}
