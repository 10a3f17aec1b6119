package dledger

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/tandemlog/tandem/services/internal/shape"
)

// vote is the last vote that a member has cast, from its file currterm.
type vote struct {
	term     int64
	votedFor string
}

var (
	termLine   = regexp.MustCompile(`(?m)^currTerm=(\d{1,18})\s*$`)
	leaderLine = regexp.MustCompile(`(?m)^voteLeader=(\S+)\s*$`)
)

// parseVote returns what the text says; the fields that it lacks are zero.
func parseVote(text []byte) (v vote) {
	if line := termLine.FindSubmatch(text); line != nil {
		v.term, _ = strconv.ParseInt(string(line[1]), 10, 64) // 18 digits fit
	}
	if line := leaderLine.FindSubmatch(text); line != nil {
		v.votedFor = string(line[1])
	}
	return v
}

// wasLeader reports whether the member has voted for itself, and has more votes of that term than any other.
func (m *Member) wasLeader(members []*Member) bool {
	votes := map[string]int{}
	for _, other := range members {
		if other.vote.term == m.vote.term && other.vote.votedFor != "" {
			votes[other.vote.votedFor]++
		}
	}
	own := votes[m.id]
	delete(votes, m.id)
	return m.vote.votedFor == m.id && m.vote.term >= m.LastEntry.Term &&
		!slices.ContainsFunc(slices.Collect(maps.Values(votes)), func(n int) bool { return n >= own })
}

// chooseTableSource returns the member whose tables count, of those whose log ends at last, and whether it has led.
//
// Followers copy the leader's offsets some seconds later, and never remove one. So they keep the offsets of a deleted
// topic, which would skip the messages of a new topic of that name. The leader's tables count for that reason, and of
// several leaders the first one's: the others may have been elected while the group was being stopped. A later term
// counts only where its members have read further.
func chooseTableSource(members []*Member, last EntryPosition) (chosen *Member, led bool) {
	complete := slices.DeleteFunc(slices.Clone(members), func(m *Member) bool { return m.LastEntry != last })
	slices.SortStableFunc(complete, func(a, b *Member) int { return cmp.Compare(a.vote.term, b.vote.term) })
	first := slices.IndexFunc(complete, func(m *Member) bool { return m.wasLeader(members) })
	chosen = complete[max(first, 0)]
	for _, m := range complete {
		lead := shape.CompareOffsets(m.consumerOffsets, chosen.consumerOffsets)
		switch {
		case first < 0:
			lead = cmp.Or(lead, cmp.Compare(len(m.consumerOffsets), len(chosen.consumerOffsets)))
		case m.vote.term <= chosen.vote.term && chosen.wasLeader(members):
			lead = 0
		case lead == 0 && !chosen.wasLeader(members) && m.wasLeader(members):
			lead = 1
		}
		if lead > 0 {
			chosen = m
		}
	}
	return chosen, chosen.wasLeader(members)
}
