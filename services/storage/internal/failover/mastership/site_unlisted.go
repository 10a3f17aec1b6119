package mastership

import (
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// A slave asks its upstream whether the group lists it, and saves the answer, because there may be no node to ask when
// it is promoted. An unlisted slave with master.address is a read replica, and may be forced to replace its group.
// Without master.address it claims to be a member. It then copies the log, as a new node must, but it reports a problem
// and refuses every promotion until it is listed.

func (o Options) mayBeUnlistedStandby() bool {
	return o.mayBeStandby() && !o.MasterIsRocketMQ && !o.Sites.hasStandby()
}

// followsAsMember reports whether the node finds its master among ha.peers, and therefore has to be listed by them.
func (o Options) followsAsMember() bool { return o.MasterAddress == "" && len(o.Peers) > 0 }

const remedyListsItself = "this node lists itself in ha.peers, and the other nodes do not list it. If it is a new " +
	"node, add it to their lists and restart them. If it is a standby, remove it from ha.peers, name it in " +
	"ha.standby on all machines, and restart it first (\"Declare a standby that lists itself\" in the manual). " +
	"It keeps its data, and can then be promoted"

// RemedyIfNotListed returns what to do if this slave lists itself beside nodes that do not list it, and otherwise "".
func (c *SiteController) RemedyIfNotListed() string {
	if st := c.node.State(); st.site.Unlisted && c.opts.followsAsMember() && !st.Role.IsMaster() {
		return remedyListsItself
	}
	return ""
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

// checkListedByUpstream asks whether the upstream lists this node: once per link, and again while a member is refused.
// If the upstream does not list it, the node measures the age of its copy.
func (c *SiteController) checkListedByUpstream(ctx context.Context, w *listedCheckState) {
	st, req, sent := c.node.State(), c.peers.BaseRequest, time.Now()
	up := st.Upstream
	asksForList := up.ConnectCount != w.askedAtConnectCount || st.site.Unlisted && c.opts.followsAsMember()
	if !c.opts.mayBeUnlistedStandby() || st.Role.IsMaster() || st.upstreamID == epoch.None ||
		!asksForList && !st.site.Unlisted {
		return
	}
	if asksForList {
		req = c.listedCheckRequest()
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	h, err := c.peers.Promise(ctx, up.Address, req)
	if err != nil {
		return
	}
	c.node.updateState(func(s *State) {
		if asksForList {
			w.askedAtConnectCount, s.site.Unlisted = up.ConnectCount, c.isUnlistedBy(up.Address, h)
		}
		if s.site.Unlisted && h.WritableMaster && h.Epochs.Last().Key() == s.Lineage.Epochs.Last().Key() {
			s.recordCaughtUp(w.lag.observe(sent, h.End, c.log.End()))
		}
	})
}

// isUnlistedStandby reports whether the group does not list this node, by the poll r or else the saved record.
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

// promoteUnlistedStandby promotes a read replica in a new generation, and saves the addresses of the nodes it replaces.
func (c *SiteController) promoteUnlistedStandby(
	ctx context.Context, s epoch.LeadFacts, r pollResult, depose bool,
) (PromoteResult, error) {
	if c.opts.followsAsMember() && !s.Lineage.Role.IsMaster() {
		return PromoteResult{}, ErrNotPromoted.With("reason", epoch.ReasonNotListed).WithRemedy("%s", remedyListsItself)
	}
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
