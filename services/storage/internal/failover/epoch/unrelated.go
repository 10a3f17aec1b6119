package epoch

import "github.com/tandemlog/tandem/services/internal/epochs"

// ReasonUnrelated says that two nodes with the same names have the logs of different groups.
const ReasonUnrelated = "UNRELATED_LOG"

// RemedyUnrelated is the remedy of ReasonUnrelated.
const RemedyUnrelated = "if it is a node of another cluster, correct DNS, ha.peers or master.address; " +
	"else start the node whose log is to go on an empty folder, and its config sync node too"

// AreLogsUnrelated reports whether two nodes must not count for each other: their logs are of different groups, and the
// one that would give way is not empty.
func AreLogsUnrelated(a epochs.History, aEnd int64, b epochs.History, bEnd int64) bool {
	if RanksBelow(Rank{a.Last().Epoch, aEnd}, Rank{b.Last().Epoch, bEnd}) {
		return a.IsOfOtherGroup(aEnd, b.First())
	}
	return b.IsOfOtherGroup(bEnd, a.First())
}

// hasUnrelatedLog reports whether the slave has the log of another group, and has not given it up by allowDataLoss.
func (r FollowRequest) hasUnrelatedLog(u UpstreamState) bool {
	if r.EqualUpTo == NothingEqual {
		r.End = 0
	}
	return AreLogsUnrelated(u.Lineage.Epochs, u.End, r.Epochs, r.End)
}

func refuseUnrelated(upstream, slave epochs.History) FollowAnswer {
	return refuse(ReasonUnrelated, "the upstream has the log %016x, the slave %016x: %s",
		upstream.First().ID, slave.First().ID, RemedyUnrelated)
}

const remedyRestoredSlave = "this folder has messages that the upstream has never had, as after a restore. To serve " +
	"them, stop all nodes, move this folder to the first node, and empty the other folders, which gives up what " +
	"they have stored since. To give up this folder instead, empty it, or set allowDataLoss"

// isRestoredPastUpstream reports whether a slave's log has no epochs, and begins where the upstream's log ends or
// later. Neither epochs nor checksums can compare the two, but the slave cannot have copied its bytes from that log.
func (o SlaveState) isRestoredPastUpstream(a FollowAnswer) bool {
	return !o.CopiesToLead && o.EqualUpTo != NothingEqual && len(o.Lineage.Epochs) == 0 && a.End <= o.FirstOffset
}
