package lite

import (
	"cmp"
	"math"
)

// A member may call several proxies, and each keeps a copy of its lite topics. A copy that has missed a removal must
// not bring the lite topic back. So a member that gives a lite topic up counts as changing, and meanwhile only the copy
// that has seen all its removals may add lite topics.

// QuietTime is how long after its last removal a member counts as changing. By then, proxies have dropped the copies
// that no list of the client has renewed.
const QuietTime = 90_000

// Values of Member.trustedCopy that are not the id of a proxy's copy.
const (
	anyCopy uint64 = 0
	noCopy  uint64 = math.MaxUint64
)

func (m *Member) trustsCopy(copyID uint64) bool {
	return m.trustedCopy == anyCopy || m.trustedCopy == copyID
}

// updateTrust records, after a change, which proxy's copy of a member's lite topics has seen all removals.
func (g *Group) updateTrust(m *Member, c Change, now int64) {
	through := cmp.Or(c.CopyID, noCopy)
	switch {
	case c.Source == ProxyCopy:
	case c.Replace && m.lastRemovalAt > 0:
		g.markChanging(m, through, m.lastRemovalAt)
	case c.Replace:
		m.trustedCopy = through
	case c.Source == Application && len(c.Remove) > 0:
		if !m.trustsCopy(through) {
			through = noCopy
		}
		g.markChanging(m, through, now)
		m.unsubscribedAt = now
	}
}

// markChanging records that a member has lately unsubscribed, and which proxy's copy of its topics is trusted.
func (g *Group) markChanging(m *Member, trusted uint64, since int64) {
	if m.lastRemovalAt == 0 || m.trustedCopy != trusted {
		g.log.record(m, rowChanging, changingText(trusted))
	}
	m.lastRemovalAt, m.trustedCopy = since, trusted
}
