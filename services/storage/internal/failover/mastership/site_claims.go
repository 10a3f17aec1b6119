package mastership

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// A read replica follows a group that does not list it, by master.address. The group never calls such a node. So it is
// promoted by force only, and as master it tells the group of its epoch: the operator has given the group up, and the
// group's own master refuses puts for as long as these calls come.

const (
	// divergentMasterTTL is how long a divergent master is remembered after its last call. One call may be lost.
	divergentMasterTTL = 2*peerPollInterval + callTimeout
	// claimInterval is the time between two calls to master.address.
	claimInterval = time.Second
)

var errNotListed = errors.New("its ha.peers lack this node")

// divergentMaster is a master outside of ha.peers that confirms puts on this group's log. The zero value is none.
type divergentMaster struct {
	address string
	// learnedAt is when this node last learned of that master, and calledAt when the master itself last called. A node
	// passes on only the latter, so that two nodes cannot keep a report alive between them.
	learnedAt, calledAt time.Time
}

func (r divergentMaster) remedy() string {
	return r.address + ", which is not among this node's ha.peers, was forced to be master and confirms sends. To keep " +
		"its messages, stop this group or let it follow that node. To keep this group's messages, stop that node and " +
		"move its folder away: sends go on here within a minute"
}

func notListedRemedy(nodes []string) string {
	return "the nodes " + strings.Join(nodes, ", ") + " have this log, and their ha.peers lack this master. Stop them, " +
		"or let them follow it; or stop this node and move its folder away, which gives up what only it has"
}

// mayBeStandby is false with ha.failover, where a master confirms nothing without its peers. It is also false for a
// node that is configured as a master: if a group does not list that node, the group has dropped it.
func (o Options) mayBeStandby() bool { return !o.AutoFailover && !o.ConfiguredRole.IsMaster() }

// loadPromotionEpoch reads what savePromotionEpoch has saved. Without it the node claims its last epoch.
func (c *SiteController) loadPromotionEpoch() {
	number, err := c.stateFiles.ReadPromotionEpoch()
	if err != nil {
		c.slog.Warn("the epoch of the last promotion is not known", "error", err)
	}
	c.node.updateState(func(s *State) { s.promotionEpoch = number })
}

// savePromotionEpoch saves with which epoch this node has become master, before it begins the epoch next. restarts says
// that the node was the master of the last epoch too, and that no operator promotes it.
func (c *SiteController) savePromotionEpoch(next epochs.Key, restarts bool) error {
	st := c.node.State()
	was, number := st.promotionEpoch, next.Number
	if restarts {
		number = cmp.Or(was, st.Lineage.Epochs.Last().Epoch)
	}
	if number == was || !c.opts.mayBeStandby() {
		return nil
	}
	if err := c.stateFiles.WritePromotionEpoch(number); err != nil {
		return err
	}
	c.node.updateState(func(s *State) { s.promotionEpoch = number })
	return nil
}

// peerSetSendingClaim returns the set, with this node's MasterClaim in its requests if it may be a promoted standby.
func (c *SiteController) peerSetSendingClaim() peerSet {
	set := c.peers
	if st := c.node.State(); c.opts.mayBeStandby() && st.Role.IsMaster() {
		confirms := st.isCurrentMaster && c.slaveLinks.InSync() >= c.opts.requiredAcks()
		set.BaseRequest.MasterClaim = epoch.NewMasterClaim(st.Lineage, c.logEndForClaim(st), st.promotionEpoch,
			c.opts.OwnAddress, confirms)
		set.BaseRequest.FirstEpoch = st.Lineage.Epochs.First()
	}
	return set
}

// logEndForClaim is the end of the log for a claim. A standby that has replaced its group also claims an epoch without
// bytes. Otherwise its proxy would keep sending to the old master, which would then never stop.
func (c *SiteController) logEndForClaim(st State) int64 {
	if len(st.site.Replaced) > 0 {
		return math.MaxInt64
	}
	return c.log.End()
}

// observeMasterClaim reports whether r has the claim of an unlisted node, and records it if that node confirms puts.
func (c *SiteController) observeMasterClaim(ctx context.Context, r epoch.PromiseRequest) (unlisted bool) {
	own, claim := c.node.State().Lineage, r.MasterClaim
	switch {
	case claim.Address == "" || !epoch.ClaimApplies(own, r):
	case c.peers.GroupSize() == 1: // a lone slave is in no group; a promotion replaces a master by a promise
		unlisted = own.Role.IsMaster() && claim.Epoch.Number > 0
	case own.Role.IsMaster() || claim.Address != c.opts.MasterAddress:
		unlisted = !c.peers.IsMember(ctx, claim.Address, r.NodeID)
	}
	if unlisted && claim.ConfirmsPuts {
		c.recordDivergentMaster(claim.Address, true)
	}
	return unlisted
}

func (c *SiteController) recordDivergentMaster(address string, called bool) {
	c.node.updateState(func(s *State) {
		if s.divergentMaster.address == "" {
			c.slog.Warn("a master outside of ha.peers confirms puts", "address", address)
		}
		if s.divergentMaster.address, s.divergentMaster.learnedAt = address, time.Now(); called {
			s.divergentMaster.calledAt = s.divergentMaster.learnedAt
		}
	})
}

// learnDivergentMasters records the divergent masters that the peers report, as one may call only a single peer.
func (c *SiteController) learnDivergentMasters(states []epoch.PeerState) {
	for _, h := range states {
		if h.UnlistedMasterAddr != "" && h.UnlistedMasterAddr != c.opts.OwnAddress {
			c.recordDivergentMaster(h.UnlistedMasterAddr, false)
		}
	}
}

// runMasterClaims forgets a silent divergent master, and calls the group that this master has left, until ctx ends.
func (c *SiteController) runMasterClaims(ctx context.Context) {
	for {
		c.node.updateState(func(s *State) {
			if s.divergentMaster.address != "" && time.Since(s.divergentMaster.learnedAt) > divergentMasterTTL {
				c.slog.Info("the master outside of ha.peers is gone", "address", s.divergentMaster.address)
				s.divergentMaster = divergentMaster{}
			}
		})
		c.sendClaimToOldUpstream(ctx)
		if !backoff.Sleep(ctx, claimInterval) {
			return
		}
	}
}

// sendClaimToOldUpstream makes the claim of a promoted slave to the node that it has followed.
func (c *SiteController) sendClaimToOldUpstream(ctx context.Context) {
	var omits []string
	if st := c.node.State(); st.isCurrentMaster && !c.opts.ConfiguredRole.IsMaster() {
		switch h, ok := c.fetchUpstreamState(ctx, c.peerSetSendingClaim()); {
		case !ok:
		case h.WritableMaster && h.Epochs.Has(st.Lineage.Epochs.Last().Key()): // That node has replaced this one by force.
			c.recordDivergentMaster(c.opts.MasterAddress, false)
		case h.WritableMaster, h.CallerUnlisted:
			omits = []string{c.opts.MasterAddress}
		}
	}
	c.node.updateState(func(s *State) { s.unlistedByUpstream = omits })
}

// fetchUpstreamState asks the node at master.address. ok says that it responds, has this log and is none of ha.peers.
func (c *SiteController) fetchUpstreamState(ctx context.Context, set peerSet) (h epoch.PeerState, ok bool) {
	addr := c.opts.MasterAddress
	if addr == "" || c.opts.MasterIsRocketMQ || slices.Contains(c.opts.Peers, addr) {
		return h, false
	}
	ctx, cancel := context.WithTimeout(ctx, set.Timeout)
	defer cancel()
	h, err := set.Promise(ctx, addr, set.BaseRequest)
	_, peer := set.RespondedIDs.Load(h.NodeID)
	return h, err == nil && !peer && h.Epochs.First() == c.node.State().Lineage.Epochs.First()
}

// checkListedByGroup refuses the promotion of a node that the group would not follow. r is its poll of the peers.
func (c *SiteController) checkListedByGroup(ctx context.Context, r pollResult) error {
	orForce := ". Only where the group is lost for good: stop what is left of it, and force this"
	if c.opts.followsAsMember() {
		orForce = ". If this node is a standby, name it in ha.standby instead of ha.peers"
	}
	for i, h := range r.States {
		if h.DoesNotList(c.opts.NodeID) {
			return ErrNotPromoted.With("reason", epoch.ReasonNotListed).WithRemedy("ha.peers of %s lack this node, so "+
				"the group would not follow it: add %s to ha.peers of all nodes, and restart them. If they list it "+
				"by another address, it has not responded there in time: make it reachable, and promote again%s",
				r.Addresses[i], c.opts.OwnAddress, orForce)
		}
	}
	if r.MasterAddress() != "" {
		return nil
	}
	if h, ok := c.fetchUpstreamState(ctx, c.peers); ok && (h.WritableMaster || c.node.State().upstreamID == h.NodeID) {
		return ErrNotPromoted.With("reason", epoch.ReasonNotListed).WithRemedy("ha.peers lack %s, which this node "+
			"follows, so its master cannot hand over: give the nodes of both the same ha.peers%s", c.opts.MasterAddress, orForce)
	}
	return nil
}
