package mastership

import (
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/statefile"
)

// A standby without ha.standby has the configuration of an ordinary slave. It asks its upstream whether the group lists
// it, and saves the answer, because there is no node to ask when it is promoted.

func (o Options) mayBeUnlistedStandby() bool {
	return o.mayBeStandby() && !o.MasterIsRocketMQ && !o.Sites.hasStandby()
}

// listedCheckRequest asks a node whether its ha.peers have this one.
func (c *SiteController) listedCheckRequest() epoch.PromiseRequest {
	r := c.peers.BaseRequest
	r.MasterClaim.Address = c.opts.OwnAddress
	return r
}

// isUnlistedBy interprets the answer of the node at addr to a listedCheckRequest.
func (c *SiteController) isUnlistedBy(addr string, h epoch.PeerState) bool {
	return h.DoesNotList(c.opts.NodeID) || h.ListsNoPeers && slices.Contains(c.opts.Peers, addr)
}

// listedCheckState is what checkListedByUpstream keeps between its calls.
type listedCheckState struct {
	askedAtConnectCount int64 // Upstream.ConnectCount when the upstream was last asked for its list
	lag                 lagTracker
}

// checkListedByUpstream asks once per link whether the upstream lists this node. If not, it measures the copy's age.
func (c *SiteController) checkListedByUpstream(ctx context.Context, w *listedCheckState) {
	st, req, sent := c.node.State(), c.peers.BaseRequest, time.Now()
	up := st.Upstream
	isNew := up.ConnectCount != w.askedAtConnectCount
	if !c.opts.mayBeUnlistedStandby() || st.Role.IsMaster() || st.upstreamID == epoch.None ||
		!isNew && !st.site.Unlisted {
		return
	}
	if isNew {
		req = c.listedCheckRequest()
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	h, err := c.peers.Promise(ctx, up.Address, req)
	if err != nil {
		return
	}
	c.node.updateState(func(s *State) {
		if isNew {
			w.askedAtConnectCount, s.site.Unlisted = up.ConnectCount, c.isUnlistedBy(up.Address, h)
		}
		if s.site.Unlisted && h.WritableMaster && h.Epochs.Last().Key() == s.Lineage.Epochs.Last().Key() {
			s.recordCaughtUp(w.lag.observe(sent, h.End, c.log.End()))
		}
	})
}

// isUnlistedStandby reports whether this node is a standby without ha.standby, by the poll r or else the saved record.
func (c *SiteController) isUnlistedStandby(r pollResult) bool {
	if !c.opts.mayBeUnlistedStandby() {
		return false
	}
	if i := r.masterIndex(); i >= 0 {
		return c.isUnlistedBy(r.Addresses[i], r.States[i])
	}
	omits := func(h epoch.PeerState) bool { return h.DoesNotList(c.opts.NodeID) }
	return c.node.State().site.Unlisted || slices.ContainsFunc(r.States, omits)
}

// promoteUnlistedStandby promotes this node in a new generation, and saves the addresses of the nodes it replaces.
func (c *SiteController) promoteUnlistedStandby(
	ctx context.Context, s epoch.LeadFacts, r pollResult, depose bool,
) (PromoteResult, error) {
	if i := slices.IndexFunc(r.States, isServingMaster); i >= 0 && !depose {
		return PromoteResult{}, masterServesError(ErrNotPromoted, r.Addresses[i])
	}
	if h, ok := c.fetchUpstreamState(ctx, c.peers); ok && isServingMaster(h) && !depose {
		return PromoteResult{}, masterServesError(ErrNotPromoted, c.opts.MasterAddress)
	}
	replaced := without(append(slices.Clone(c.opts.Peers), c.opts.MasterAddress), "")
	c.node.updateState(func(st *State) { st.site.Unlisted, st.site.Replaced = true, replaced })
	if err := c.node.callActor(ctx, siteCall{}); err != nil {
		return PromoteResult{}, err
	}
	s.EpochFloor = epochs.GenerationFloor(epochs.GenerationOf(epoch.HighestKnownEpoch(s.Lineage, r.States)) + 1)
	if err := c.node.runPromotion(ctx, s, r, false); err != nil {
		return PromoteResult{}, err
	}
	return c.node.State().promoteResult(), nil
}

// unlistedSlaveTTL is how long a node remembers an unlisted slave. No configuration says when that slave is given up.
const unlistedSlaveTTL = 7 * 24 * time.Hour

// recordUnlistedSlave remembers a slave that may be a standby without ha.standby, so that Status still names it after
// its loss and a restart of this node.
func (c *SiteController) recordUnlistedSlave() {
	known := c.node.State().site.UnlistedSlave
	next := known
	for _, f := range c.node.sortedFollowers() {
		if f.unlisted {
			next = statefile.SeenSlave{Address: f.address, Seen: time.Now().UTC().Truncate(time.Hour)}
		} else if f.address == next.Address {
			next = statefile.SeenSlave{}
		}
	}
	if c.opts.Sites.hasStandby() || c.isPeerOrRemote(next.Address) || time.Since(next.Seen) > unlistedSlaveTTL {
		next = statefile.SeenSlave{}
	}
	if next != known {
		c.node.updateState(func(s *State) { s.site.UnlistedSlave = next })
	}
}
