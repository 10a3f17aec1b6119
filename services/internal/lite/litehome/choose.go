package litehome

// Candidate is what is known of a lite topic in a broker group that takes sends for its parent.
type Candidate struct {
	Broker string
	// Part is nil if no part was found there.
	Part *Part
	// MayHavePart says that the broker group has not answered, and that there is reason to expect a part there.
	MayHavePart bool
}

// Choose returns the home of a lite topic. hashed is the broker group to which the hash of its name leads. If decided
// is false, the returned broker group has to answer first, as it may have the latest part.
func Choose(candidates []Candidate, hashed string) (home string, decided bool) {
	var latest *Part
	suspect := ""
	for _, c := range candidates {
		switch {
		case c.Part == nil:
			if c.MayHavePart && (suspect == "" || suspect == hashed) {
				suspect = c.Broker
			}
		case latest == nil, c.Part.LastSentAt > latest.LastSentAt, c.Part.LastSentAt == latest.LastSentAt &&
			c.Broker == hashed:
			home, latest = c.Broker, c.Part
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
