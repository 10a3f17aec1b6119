package mastership

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/storage/internal/failover/clonecheck"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

const (
	// remoteInterval is the pause between two calls to a node of the other site. It is remoteFastInterval for
	// remoteAnswerTTL after a change of the generation, while sends wait for the new master to be found.
	remoteInterval, remoteFastInterval = 500 * time.Millisecond, 50 * time.Millisecond
	// remoteTimeout bounds such a call, and with it the time by which a silent standby delays the first election.
	remoteTimeout = 2 * time.Second
	// remoteAnswerTTL is how long an answer counts.
	remoteAnswerTTL = 5 * time.Second
)

// remoteNode is a node of the other site.
type remoteNode struct {
	address string
	callDue syncx.Wakeup

	// SiteController.mu guards the following.
	state       epoch.PeerState // the node's last answer
	answeredAt  time.Time       // when that answer was asked for
	lastCallErr error           // the error of the last call
	lag         lagTracker      // how far the copying site is behind
}

func (r *remoteNode) responds() bool { return time.Since(r.answeredAt) < remoteAnswerTTL }

// lagTracker measures replication lag as a time, from the local clock and samples of the ends of both logs.
type lagTracker struct {
	sampledSourceEnd      int64
	sampledAt, caughtUpAt time.Time
}

// observe returns the last time at which the source had no more than the copy has now.
func (p *lagTracker) observe(at time.Time, source, copied int64) time.Time {
	switch {
	case copied >= source:
		*p = lagTracker{source, at, at}
	case copied >= p.sampledSourceEnd:
		*p = lagTracker{source, at, p.sampledAt}
	case source < p.sampledSourceEnd: // The source was truncated.
		p.sampledSourceEnd, p.sampledAt = source, at
	}
	return p.caughtUpAt
}

// initRemotes lists the other site, and the replaced nodes that no other part of this package calls.
func (c *SiteController) initRemotes(replaced []string) {
	known := slices.Concat(c.opts.Sites.Remotes, c.opts.Peers, []string{c.opts.OwnAddress, c.opts.MasterAddress})
	for _, address := range slices.Concat(c.opts.Sites.Remotes, without(replaced, known...)) {
		if !c.opts.Sites.Drill {
			c.remotes = append(c.remotes, &remoteNode{address: address, callDue: syncx.NewWakeup()})
		}
	}
	if len(c.opts.Sites.Remotes) == 0 {
		close(c.firstRemoteCallsDone)
	}
}

// isConfiguredRemote reports whether a slave is of the other site, and therefore confirms nothing.
func (c *SiteController) isConfiguredRemote(address string) bool {
	return slices.Contains(c.opts.Sites.Remotes, address)
}

func (c *SiteController) isRemoteOrReplaced(address string) bool {
	return slices.ContainsFunc(c.remotes, func(r *remoteNode) bool { return r.address == address })
}

// hasAskedOtherSite reports whether the first calls to the other site have ended.
func (c *SiteController) hasAskedOtherSite() bool { return syncx.IsClosed(c.firstRemoteCallsDone) }

// siteReportingPeers exchanges a SiteReport in each Promise, so that a request for a vote also passes on a fence.
type siteReportingPeers struct {
	Peers
	sites *SiteController
}

// Promise implements Peers.
func (p siteReportingPeers) Promise(ctx context.Context, addr string, r epoch.PromiseRequest) (epoch.PeerState, error) {
	c, asked := p.sites, r.Site
	c.mu.Lock()
	r.Site = c.siteReportFor(addr)
	hasLeft := c.state.site.Unlisted && slices.Contains(c.state.site.Replaced, addr)
	c.mu.Unlock()
	r.Site.SwitchEpochID, r.Site.SwitchEnd, r.ToOtherSite = asked.SwitchEpochID, asked.SwitchEnd, hasLeft || r.Site.ToOtherSite
	if hasLeft && r.Epoch.Number > 0 { // Nodes that promised this epoch would hold their elections in its generation.
		if h, err := p.Promise(ctx, addr, c.listedCheckRequest()); err != nil || h.DoesNotList(c.opts.NodeID) {
			return epoch.PeerState{}, cmp.Or(err, errNotListed)
		}
	}
	h, err := p.Peers.Promise(ctx, addr, r)
	if err == nil && h.Site.Address != "" {
		c.applySiteReport(h.Site, c.isPeerOrRemote(addr))
	}
	return h, err
}

func (c *SiteController) isPeerOrRemote(address string) bool {
	return c.isConfiguredRemote(address) || slices.Contains(c.opts.Peers, address)
}

// siteReportFor returns what this node tells the one at an address, which may be nothing. c.mu is held.
func (c *SiteController) siteReportFor(to string) epoch.SiteReport {
	s, o, crosses := c.state, c.opts.Sites, c.isRemoteOrReplaced(to)
	if !crosses && s.site.Generation == 0 {
		return epoch.SiteReport{}
	}
	n := epoch.SiteReport{
		Site: s.site.Site, Address: c.opts.OwnAddress, LogID: s.Lineage.Epochs.First().ID, ToOtherSite: crosses,
		CopyObstacle: s.Upstream.Reason, HasArchive: o.HasArchive,
	}
	if crosses && !c.isConfiguredRemote(to) { // The generation of a later standby does not belong to the replaced nodes.
		n.Elsewhere, n.Joined = false, false
	}
	if s.diskProbeFailed && n.CopyObstacle != epoch.ReasonFenced {
		n.CopyObstacle = epoch.ReasonCannotSave
	}
	if n.CopyObstacle == "" && o.ConfigSyncProblem != nil {
		n.CopyObstacle = o.ConfigSyncProblem()
	}
	return n
}

// agreesOnSites is false if this node's configuration contradicts the sender's view of which site it is in. That
// happens while an operator adds ha.standby, names another standby, or makes a standby one of the nodes.
func (c *SiteController) agreesOnSites(n epoch.SiteReport) bool {
	if n.ToOtherSite {
		return c.isRemoteOrReplaced(n.Address)
	}
	return !c.opts.Sites.IsStandby && !c.isRemoteOrReplaced(n.Address)
}

func (c *SiteController) applySiteReport(n epoch.SiteReport, listed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.adoptGeneration(c.state.site.AfterReport(c.state.Lineage, c.log.End(), n, listed))
}

// receiveSiteReport takes the SiteReport of a caller. A standby that takes over relies on the fence in the answer, and
// a candidate on the end of a fence, so these callers wait until the actor has saved the generation.
func (c *SiteController) receiveSiteReport(ctx context.Context, r epoch.PromiseRequest) error {
	n := r.Site
	if n.Address == "" || !c.agreesOnSites(n) {
		return nil
	}
	if err := c.checkRemoteNotClone(ctx, r); err != nil {
		return err
	}
	c.applySiteReport(n, c.isPeerOrRemote(n.Address))
	if n.SwitchEpochID == 0 && r.Epoch.Number == 0 && (!n.ToOtherSite || n.Elsewhere || c.opts.Sites.IsStandby) {
		return nil
	}
	if err := c.node.callActor(ctx, siteCall{report: n}); n.ToOtherSite {
		return err
	}
	return nil // A node with a full disk still votes.
}

// observeRemoteClaim lets the MasterClaim of the other site stop this master if no generation can fence it.
func (c *SiteController) observeRemoteClaim(ctx context.Context, r epoch.PromiseRequest) {
	if r.Site.Generation == 0 || !c.agreesOnSites(r.Site) {
		c.observeMasterClaim(ctx, r)
	}
}

// watchOtherSite keeps in touch with the other site until ctx ends.
func (c *SiteController) watchOtherSite(ctx context.Context) {
	ctx = tracing.Untraced(ctx)
	var first, all sync.WaitGroup
	defer all.Wait()
	for _, r := range c.remotes {
		first.Add(1)
		all.Go(func() {
			c.pollRemote(ctx, r)
			first.Done()
			c.watchRemote(ctx, r)
		})
	}
	if len(c.opts.Sites.Remotes) > 0 {
		first.Wait()
		close(c.firstRemoteCallsDone)
	}
	var listing listedCheckState
	for backoff.Sleep(ctx, remoteInterval) {
		c.checkListedByUpstream(ctx, &listing)
		c.reconcileDue.Send() // The actor tries again what it could not save.
	}
}

func (c *SiteController) watchRemote(ctx context.Context, r *remoteNode) {
	for {
		pause := remoteInterval
		if time.Since(c.node.State().generationChangedAt) < remoteAnswerTTL {
			pause = remoteFastInterval
		}
		select {
		case <-time.After(pause):
		case <-r.callDue:
		case <-ctx.Done():
			return
		}
		c.pollRemote(ctx, r)
	}
}

// pollRemote calls a node of the other site, records the outcome, and reports whether the node has answered.
func (c *SiteController) pollRemote(ctx context.Context, r *remoteNode) (epoch.PeerState, bool) {
	st, req, sent := c.node.State(), c.peers.BaseRequest, time.Now()
	last := st.Lineage.Epochs.Last().Key()
	if req.FirstEpoch = st.Lineage.Epochs.First(); st.isCurrentMaster && slices.Contains(st.site.Replaced, r.address) {
		promotion := epochs.GenerationFloor(epochs.GenerationOf(last.Number))
		req.MasterClaim = epoch.NewMasterClaim(st.Lineage, c.logEndForClaim(st), promotion, c.opts.OwnAddress, true)
	}
	call, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()
	h, err := c.peers.Promise(call, r.address, req)
	err = cmp.Or(err, h.ValidateEpochs())
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil || sent.Before(r.answeredAt) {
		return h, err == nil
	}
	if r.lastCallErr = err; err != nil {
		return h, false
	}
	r.state, r.answeredAt = h, sent
	switch {
	case h.Epochs.Last().Key() != last:
	case st.isCurrentMaster:
		r.lag.observe(sent, c.log.End(), h.End)
	case h.WritableMaster:
		c.state.recordCaughtUp(r.lag.observe(sent, h.End, c.log.End()))
	}
	c.reconcileDue.Send()
	return h, true
}

func (s *State) recordCaughtUp(at time.Time) {
	if at.After(s.site.CurrentAt) {
		s.site.CurrentAt = at
	}
}

// pollOtherSite calls all nodes of the other site, and returns once wanted of them have given an answer that counts.
func (c *SiteController) pollOtherSite(
	ctx context.Context, wanted int, counts func(epoch.PeerState) bool,
) (found pollResult) {
	ctx, cancel := context.WithCancel(tracing.Untraced(ctx))
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, r := range c.remotes {
		all.Go(func() {
			if h, ok := c.pollRemote(ctx, r); ok && counts(h) {
				mu.Lock()
				defer mu.Unlock()
				if slices.ContainsFunc(found.States, func(p epoch.PeerState) bool { return p.NodeID == h.NodeID }) {
					return // An outdated name has led to the same node.
				}
				if found.States, found.Addresses = append(found.States, h), append(found.Addresses, r.address); len(found.Addresses) >= wanted {
					cancel()
				}
			}
		})
	}
	all.Wait()
	return found
}

// remoteMaster returns the other site's master in the current generation, or the zero value.
func (c *SiteController) remoteMaster() (found knownMaster) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.remotes {
		h := r.state
		// A master with another log refuses the link, and says why.
		isStale := c.state.site.IsNewerThanLog(h.Epochs) &&
			!c.state.Lineage.Epochs.IsOfOtherGroup(c.log.End(), h.Epochs.First())
		if r.responds() && h.WritableMaster && !isStale && h.Epochs.Last().Epoch > found.epochKey.Number {
			found = knownMaster{r.address, h.Epochs.Last().Key()}
		}
	}
	return found
}

// checkRemoteNotClone refuses a copy of a machine of the other site, which must neither serve nor fence a node.
func (c *SiteController) checkRemoteNotClone(ctx context.Context, r epoch.PromiseRequest) error {
	if !c.isConfiguredRemote(r.Site.Address) {
		return nil
	}
	caller := clonecheck.Caller{
		NodeID: r.NodeID, Address: r.Site.Address, ProcessID: r.ProcessID, SourceIP: r.SourceIP, AddressUnlisted: true,
	}
	verdict := c.cloneChecker.Check(ctx, caller, c.peers.cloneProbeTimeout())
	if verdict == clonecheck.Listed {
		c.cloneChecker.RecordAdmission(caller)
	}
	return c.cloneChecker.Admit(caller, verdict, false)
}

// isRefusedAsClone reports whether this process has no peers, and all nodes that answer it take it for a copy.
func (c *SiteController) isRefusedAsClone() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.peers.GroupSize() == 1 && c.cloneStatus.refusal() != nil && !slices.ContainsFunc(c.remotes, (*remoteNode).responds)
}
