package epoch

// ReasonUnrelated says that two nodes with the same names have the logs of different groups.
const ReasonUnrelated = "UNRELATED_LOG"

// RemedyUnrelated is the remedy of ReasonUnrelated.
const RemedyUnrelated = "if it is a node of another cluster, correct ha.peers or master.address; " +
	"else start the node whose log is to go on an empty folder, and its config sync node too"

// First returns the oldest epoch, the zero value when the list is empty. It identifies the log of a group.
func (l List) First() Entry {
	if len(l) == 0 {
		return Entry{}
	}
	return l[0]
}

// LogID returns what identifies a log for clients and config sync nodes; 0 for one that has never had a message.
func (l List) LogID(end int64) uint64 {
	if end == 0 {
		return 0
	}
	return uint64(l.First().ID)
}

// Excludes reports whether a log that ends at end has something to lose to a log with this first epoch, which is
// another group's. A node that is promoted before it has all that RocketMQ wrote, or that a backup had, drops the first
// epoch. So different numbers prove nothing where both logs began with such bytes, and checksums compare them.
func (l List) Excludes(end int64, first Entry) bool {
	own := l.First()
	if end == 0 || own == first || own.ID == 0 || first.ID == 0 {
		return false
	}
	return own.Epoch == first.Epoch || own.Start == 0 || first.Start == 0
}

// Unrelated reports whether two nodes must not count for each other: their logs are of different groups, and the one
// that would give way is not empty.
func Unrelated(a List, aEnd int64, b List, bEnd int64) bool {
	if Less(Rank{a.Last().Number, aEnd}, Rank{b.Last().Number, bEnd}) {
		return a.Excludes(aEnd, b.First())
	}
	return b.Excludes(bEnd, a.First())
}

// unrelated reports whether the slave has the log of another group, and has not given it up by allowDataLoss.
func (r FollowRequest) unrelated(u Upstream) bool {
	if r.ComparedTo == NothingEqual {
		r.End = 0
	}
	return Unrelated(u.Lineage.Epochs, u.End, r.Epochs, r.End)
}

func refuseUnrelated(upstream, slave List) FollowAnswer {
	return refuse(ReasonUnrelated, "the upstream has the log %016x, the slave %016x: %s",
		upstream.First().ID, slave.First().ID, RemedyUnrelated)
}
