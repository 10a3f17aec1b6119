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

// Values of Member.trustedProxyCopyID that are not the id of a proxy's copy.
const (
	anyCopy uint64 = 0
	noCopy  uint64 = math.MaxUint64
)

func (m *Member) trustsProxyCopy(copyID uint64) bool {
	return m.trustedProxyCopyID == anyCopy || m.trustedProxyCopyID == copyID
}

// updateTrustedCopy records, after a change, which proxy's copy of a member's lite topics has seen all removals.
func (g *Group) updateTrustedCopy(m *Member, c SubscriptionChange, now int64) {
	through := cmp.Or(c.ProxyCopyID, noCopy)
	switch {
	case c.Source == ProxyCopy:
	case c.ReplacesAll && m.lastRemovalAt > 0:
		g.markRecentRemoval(m, through, m.lastRemovalAt)
	case c.ReplacesAll:
		m.trustedProxyCopyID = through
	case c.Source == Application && len(c.Remove) > 0:
		if !m.trustsProxyCopy(through) {
			through = noCopy
		}
		g.markRecentRemoval(m, through, now)
		m.noUnsubscribeAfter = now
	}
}

// markRecentRemoval records that a member has lately unsubscribed, and which proxy's copy of its topics is trusted.
func (g *Group) markRecentRemoval(m *Member, trusted uint64, since int64) {
	if m.lastRemovalAt == 0 || m.trustedProxyCopyID != trusted {
		g.changeLog.record(m, rowChanging, encodeTrustedCopy(trusted))
	}
	m.lastRemovalAt, m.trustedProxyCopyID = since, trusted
}
