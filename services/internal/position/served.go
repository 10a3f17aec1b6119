package position

// This file has the rules for consumers that the coordinator cannot tell apart: broadcasting ones that get a new client
// id at each start, and plain ones. They are judged by what the present log has served all such members of their group.

// The coordinator keeps its notes about such consumers under these names, in the place of a client id.
const (
	AllBroadcasters = "#broadcasters"
	AllPlain        = "#plain"
)

// SharedName returns the name of the notes that the consumer may share with other members of its group.
func (c Claim) SharedName() string {
	if c.Kind == Plain {
		return AllPlain
	}
	return AllBroadcasters
}

// Broadcasts reports whether the progress also counts for AllBroadcasters.
func (p Progress) Broadcasts() bool { return p.Broadcaster != "" && p.Broadcaster != AllPlain }

// NextSharedReach returns Memory.SharedReach after a verdict.
func (s Situation) NextSharedReach(c Claim, verdict Verdict) Reach {
	if verdict != Stay || !c.Visit.Reading || !c.broadcasts() && c.Kind != Plain {
		return s.Memory.SharedReach
	}
	c.Visit.ArrivedAt = min(c.Visit.ArrivedAt, s.broughtOffset(c))
	const noLogEnd = 0 // Only a connection that stops reading needs it.
	return s.Memory.SharedReach.Advance(Progress{Visit: c.Visit, History: s.Truncation.History, Next: c.Next}, noLogEnd)
}

// Succeeds reports whether the claim may come from the broadcasting consumer that has left a reach, under a new id.
func (s Situation) Succeeds(c Claim, earlier Reach) bool {
	return s.isRenamed(c) && (earlier.State == Lost || earlier.State == Left && s.broughtOffset(c) <= earlier.Next)
}

// isRenamed reports whether a broadcasting consumer brings its position under an id that has never been accepted.
func (s Situation) isRenamed(c Claim) bool {
	return c.broadcasts() && !c.Basis.Known && !c.Chosen && !s.Memory.Reader.Accepted
}

// reader returns the Reader whose rewinds may have left an old offset in the consumer's file.
func (s Situation) reader(c Claim) Reader {
	if s.isRenamed(c) {
		return s.Memory.Shared
	}
	return s.Memory.Reader
}

// served returns the reach by which a consumer is judged.
func (s Situation) served(c Claim) Reach {
	mayBroadcast := c.Kind == Push && !c.Commits && !c.broadcasts()
	if c.Kind == Plain || s.isRenamed(c) || mayBroadcast {
		return s.Memory.SharedReach
	}
	return s.Memory.Reach
}

// wasServed reports whether the log can have given a consumer without a basis its offset since the last truncation.
// While that is recent, and a rewind therefore short, only reports count.
func (s Situation) wasServed(c Claim) bool {
	r, offset := s.served(c), s.broughtOffset(c)
	switch {
	case c.Basis.Known || c.Visit == Visit{} || r.State == Untracked || r.History != s.Truncation.History:
		return false
	case !c.broadcasts() && s.Memory.Shared.mayBeOld(c.Unfinished): // Its name would show that too late.
		return false
	case offset > r.Next:
		return !s.Truncation.Recent && !s.comesFromUnknownLog(c)
	}
	return offset >= r.From || !s.isRenamed(c) || c.Kind == Plain
}
