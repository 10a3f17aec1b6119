package litehome

// Candidate is what is known of a lite topic in a broker group that takes sends for its parent.
type Candidate struct {
	Broker string
	// Queue is nil if no part was found there.
	Queue *LiteQueue
	// MayHaveQueue says that the broker group has not answered, and that there is reason to expect a part there.
	MayHaveQueue bool
}

// ChooseHome returns the home of a lite topic. hashed is the broker group to which the hash of its name leads. If
// decided is false, the returned broker group has to answer first, as it may have the latest part.
func ChooseHome(candidates []Candidate, hashed string) (home string, decided bool) {
	var latest *LiteQueue
	suspect := ""
	for _, c := range candidates {
		switch {
		case c.Queue == nil:
			if c.MayHaveQueue && (suspect == "" || suspect == hashed) {
				suspect = c.Broker
			}
		case latest == nil, c.Queue.LastSentAt > latest.LastSentAt, c.Queue.LastSentAt == latest.LastSentAt &&
			c.Broker == hashed:
			home, latest = c.Broker, c.Queue
		}
	}
	switch {
	case suspect != "" && home != hashed: // A lite topic that has moved has gone to where its hash leads.
		return suspect, latest == nil && suspect == hashed
	case latest == nil:
		return hashed, true
	}
	return home, true
}
