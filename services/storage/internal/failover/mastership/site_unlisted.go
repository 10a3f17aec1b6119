package mastership

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/statefile"
)

// A standby without ha.standby has the configuration of an ordinary slave. It asks its upstream whether the group lists
// it, and saves the answer, because there is no node to ask when it is promoted.

func (o Options) mayBeUnlisted() bool { return o.mayBeStandby() && !o.Legacy && !o.Sites.declared() }

// listingRequest asks a node whether its ha.peers have this one.
func (m *Manager) listingRequest() epoch.PromiseRequest {
	r := m.set.Self
	r.Claim.Address = m.o.Address
	return r
}

// isOmittedBy interprets the answer of the node at addr to a listingRequest.
func (m *Manager) isOmittedBy(addr string, h epoch.PeerState) bool {
	return h.Omits(m.o.NodeID) || h.WithoutPeers && slices.Contains(m.o.Peers, addr)
}

// listingWatch is what watchListing keeps between its calls.
type listingWatch struct {
	link     int64 // Upstream.Connects when the upstream was last asked for its list
	progress copyProgress
}

// watchListing asks once for each link whether the upstream lists this node. If not, it measures the age of the copy.
func (m *Manager) watchListing(ctx context.Context, w *listingWatch) {
	st, req, sent := m.State(), m.set.Self, time.Now()
	up := st.Upstream
	isNew := up.Connects != w.link
	if !m.o.mayBeUnlisted() || st.Role.Master() || st.upstreamID == epoch.None || !isNew && !st.site.Unlisted {
		return
	}
	if isNew {
		req = m.listingRequest()
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	h, err := m.set.Promise(ctx, up.Address, req)
	if err != nil {
		return
	}
	m.update(func(s *State) {
		if isNew {
			w.link, s.site.Unlisted = up.Connects, m.isOmittedBy(up.Address, h)
		}
		if s.site.Unlisted && h.WritableMaster && h.Epochs.Last().Key() == s.Lineage.Epochs.Last().Key() {
			s.noteCurrent(w.progress.observe(sent, h.End, m.log.End()))
		}
	})
}

// isUnlisted decides by a poll of the peers, or else by what was saved, whether this node is a standby without the key.
func (m *Manager) isUnlisted(r round) bool {
	if !m.o.mayBeUnlisted() {
		return false
	}
	if i := r.master(); i >= 0 {
		return m.isOmittedBy(r.From[i], r.Peers[i])
	}
	omits := func(h epoch.PeerState) bool { return h.Omits(m.o.NodeID) }
	return m.State().site.Unlisted || slices.ContainsFunc(r.Peers, omits)
}

// forceUnlisted promotes such a standby in a new generation. It saves the addresses of the nodes that it replaces.
func (m *Manager) forceUnlisted(ctx context.Context, s epoch.LeadState, r round, depose bool) (Promoted, error) {
	if i := slices.IndexFunc(r.Peers, serves); i >= 0 && !depose {
		return Promoted{}, masterServes(ErrNotPromoted, r.From[i])
	}
	if h, ok := m.askSource(ctx, m.set); ok && serves(h) && !depose {
		return Promoted{}, masterServes(ErrNotPromoted, m.o.MasterAddress)
	}
	replaced := without(append(slices.Clone(m.o.Peers), m.o.MasterAddress), "")
	m.update(func(st *State) { st.site.Unlisted, st.site.Replaced = true, replaced })
	if err := m.send(ctx, siteCall{}); err != nil {
		return Promoted{}, err
	}
	s.Floor = epochs.GenerationFloor(epochs.GenerationOf(epoch.Top(s.Lineage, r.Peers)) + 1)
	if err := m.placeOrder(ctx, s, r, false); err != nil {
		return Promoted{}, err
	}
	return m.State().promoted(), nil
}

// hasLeftGroup reports whether a slave is a standby that was promoted and then demoted. No election would ever outbid
// its epoch, so a master that stepped down for it would do so again and again.
func (m *Manager) hasLeftGroup(f *follower, r epoch.FollowRequest) bool {
	return f.outside && epochs.GenerationOf(r.HighestEpoch().Number) > epochs.GenerationOf(m.lin.HighestEpoch().Number)
}

// unlistedMemory is how long a node remembers an unlisted slave. No configuration says when that slave is given up.
const unlistedMemory = 7 * 24 * time.Hour

// noteUnlistedSlave remembers a slave that may be a standby without the key, so that Status still names it after its
// loss and a restart of this node.
func (m *Manager) noteUnlistedSlave() {
	known := m.State().site.UnlistedSlave
	next := known
	for _, id := range slices.Sorted(maps.Keys(m.followers)) {
		if f := m.followers[id]; f.outside {
			next = statefile.SeenSlave{Address: f.address, Seen: time.Now().UTC().Truncate(time.Hour)}
		} else if f.address == next.Address {
			next = statefile.SeenSlave{}
		}
	}
	if m.o.Sites.declared() || m.lists(next.Address) || time.Since(next.Seen) > unlistedMemory {
		next = statefile.SeenSlave{}
	}
	if next != known {
		m.update(func(s *State) { s.site.UnlistedSlave = next })
	}
}
