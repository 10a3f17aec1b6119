package dledger

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// criteria rank the members, the most important criterion first. DLedger's election uses the first two.
var criteria = []struct {
	why   string
	value func(*Member) int64
}{
	{"its last entry has the highest term", func(m *Member) int64 { return m.LastEntry.Term }},
	{"it has the most entries of the last term", func(m *Member) int64 { return m.LastEntry.Index }},
	{"it has all entries, and keeps the oldest messages", func(m *Member) int64 { return -m.FirstOffset }},
}

// SourceChoice says whose log is imported and why, and whose tables.
type SourceChoice struct {
	LogSource, TableSource *Member
	Why                    string

	tablesFromLeader bool // the tables are a leader's
}

// ChooseSources chooses among the members. It fails where the best log lacks entries which a member has committed.
func ChooseSources(members []*Member) (SourceChoice, error) {
	best, why := slices.Clone(members), "no other member was named, so it cannot be seen whether this one lagged"
	for _, c := range criteria {
		if len(best) > 1 {
			most := c.value(slices.MaxFunc(best, func(a, b *Member) int { return cmp.Compare(c.value(a), c.value(b)) }))
			best, why = slices.DeleteFunc(best, func(m *Member) bool { return c.value(m) < most }), c.why
		}
	}
	c := SourceChoice{LogSource: best[0], Why: why}
	c.TableSource, c.tablesFromLeader = chooseTableSource(members, c.LogSource.LastEntry)
	switch {
	case len(best) == 1:
	case !slices.Contains(best, c.TableSource):
		c.Why = "it has all entries, and no member has more messages"
	case c.tablesFromLeader:
		c.LogSource, c.Why = c.TableSource, "it has all entries, and was the leader"
	default:
		c.LogSource, c.Why = c.TableSource, "it has all entries, and the newest consumer offsets"
	}
	for _, m := range members {
		if err := c.LogSource.CheckSameGroup(m); err != nil {
			return c, err
		}
		if m.CommittedIndex > c.LogSource.LastEntry.Index {
			return c, m.logEndsEarlyError(
				fmt.Sprintf("it has committed entry %d, which no named folder has", m.CommittedIndex))
		}
	}
	return c, nil
}

// logEndsEarlyError returns the error for a log that ends before something that was committed.
func (m *Member) logEndsEarlyError(proof string) *errdefs.Error {
	return ErrDamaged.WithMsg("the log of %s ends after entry %d (%s), but %s", m.Root, m.LastEntry.Index,
		cmp.Or(m.tailDefect, "zeros follow"), proof).With("offset", m.EndOffset)
}

// CheckSameGroup fails unless both members belong to one DLedger group. It compares the beginning of the newest file
// that both have, and of which other has committed an entry. Those bytes include a message's timestamps.
func (m *Member) CheckSameGroup(other *Member) error {
	const compared = headerSize + 64
	if ours, theirs := m.logFiles[0], other.logFiles[0]; ours.size != theirs.size {
		return ErrDamaged.WithMsg("%s has %d bytes, and %s has %d", ours.path, ours.size, theirs.path, theirs.size).
			WithRemedy("copy the shorter one again, or leave its member out")
	}
	for _, theirs := range slices.Backward(other.logFiles) {
		ours, has := m.fileAt(theirs.start)
		if !has || theirs.firstIndex > other.CommittedIndex {
			continue
		}
		a, err := ours.read(m.fsys, theirs.start, compared)
		b, otherErr := theirs.read(m.fsys, theirs.start, compared)
		if err = errors.Join(err, otherErr); err != nil || bytes.Equal(a, b) {
			return err
		}
		return ErrUnrelated.With("one", m.Root).With("other", other.Root).With("offset", theirs.start)
	}
	return nil
}
