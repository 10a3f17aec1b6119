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
	// remoteEvery is the pause between two calls to a node of the other site. It is remoteSoon for remoteMemory after
	// a change of the generation, while sends wait for the new master to be found.
	remoteEvery, remoteSoon = 500 * time.Millisecond, 50 * time.Millisecond
	// remoteTimeout bounds such a call, and with it the time by which a silent standby delays the first election.
	remoteTimeout = 2 * time.Second
	// remoteMemory is how long an answer counts.
	remoteMemory = 5 * time.Second
)

// remote is a node of the other site.
type remote struct {
	address string
	due     syncx.Wakeup

	// SiteController.mu guards the following.
	state    epoch.PeerState // its last answer
	answered time.Time       // when that answer was asked for
	err      error           // of the last call
	progress copyProgress    // of its copy of this log, or of this copy of its log
}

func (r *remote) responds() bool { return time.Since(r.answered) < remoteMemory }

// copyProgress finds out by one clock how old a copy is, from samples of the ends of both logs.
type copyProgress struct {
	sampleEnd            int64
	sampledAt, currentAt time.Time
}

// observe returns the last time at which the source had no more than the copy has now.
func (p *copyProgress) observe(at time.Time, source, copied int64) time.Time {
	switch {
	case copied >= source:
		*p = copyProgress{source, at, at}
	case copied >= p.sampleEnd:
		*p = copyProgress{source, at, p.sampledAt}
	case source < p.sampleEnd: // The source was truncated.
		p.sampleEnd, p.sampledAt = source, at
	}
	return p.currentAt
}

// openRemotes lists the other site, and the replaced nodes that no other part of this package calls.
func (c *SiteController) openRemotes(replaced []string) {
	known := slices.Concat(c.o.Sites.Other, c.o.Peers, []string{c.o.Address, c.o.MasterAddress})
	for _, address := range slices.Concat(c.o.Sites.Other, without(replaced, known...)) {
		if !c.o.Sites.Drill {
			c.remotes = append(c.remotes, &remote{address: address, due: syncx.NewWakeup()})
		}
	}
	if len(c.o.Sites.Other) == 0 {
		close(c.firstCallsDone)
	}
}

// isRemote reports whether a slave is of the other site, and therefore confirms nothing.
func (c *SiteController) isRemote(address string) bool {
	return slices.Contains(c.o.Sites.Other, address)
}

func (c *SiteController) crosses(address string) bool {
	return slices.ContainsFunc(c.remotes, func(r *remote) bool { return r.address == address })
}

// hasAskedOtherSite reports whether the first calls to the other site have ended.
func (c *SiteController) hasAskedOtherSite() bool { return syncx.IsClosed(c.firstCallsDone) }

// sitePeers exchanges a SiteNote in each Promise, so that no node asks for a vote without passing on a fence.
type sitePeers struct {
	Peers
	sites *SiteController
}

// Promise implements Peers.
func (p sitePeers) Promise(ctx context.Context, addr string, r epoch.PromiseRequest) (epoch.PeerState, error) {
	c, asked := p.sites, r.Site
	c.mu.Lock()
	r.Site = c.siteNote(addr)
	hasLeft := c.st.site.Unlisted && slices.Contains(c.st.site.Replaced, addr)
	c.mu.Unlock()
	r.Site.SwitchEpoch, r.Site.SwitchEnd, r.Apart = asked.SwitchEpoch, asked.SwitchEnd, hasLeft || r.Site.Crosses
	if hasLeft && r.Epoch.Number > 0 { // Nodes that promised this epoch would hold their elections in its generation.
		if h, err := p.Promise(ctx, addr, c.listingRequest()); err != nil || h.Omits(c.o.NodeID) {
			return epoch.PeerState{}, cmp.Or(err, errNotListed)
		}
	}
	h, err := p.Peers.Promise(ctx, addr, r)
	if err == nil && h.Site.Address != "" {
		c.learnSite(h.Site, c.lists(addr))
	}
	return h, err
}

func (c *SiteController) lists(address string) bool {
	return c.isRemote(address) || slices.Contains(c.o.Peers, address)
}

// siteNote returns what this node tells the one at an address, which may be nothing. c.mu is held.
func (c *SiteController) siteNote(to string) epoch.SiteNote {
	s, o, crosses := c.st, c.o.Sites, c.crosses(to)
	if !crosses && s.site.Generation == 0 {
		return epoch.SiteNote{}
	}
	n := epoch.SiteNote{
		Site: s.site.Site, Address: c.o.Address, LogID: s.Lineage.Epochs.First().ID, Crosses: crosses,
		Obstacle: s.Upstream.Reason, Archives: o.Archives,
	}
	if crosses && !c.isRemote(to) { // The generation of a later standby does not belong to the replaced nodes.
		n.Elsewhere, n.Joined = false, false
	}
	if s.cannotSave && n.Obstacle != epoch.ReasonFenced {
		n.Obstacle = epoch.ReasonCannotSave
	}
	if n.Obstacle == "" && o.TablesObstacle != nil {
		n.Obstacle = o.TablesObstacle()
	}
	return n
}

// agreesOnSites is false if this node's configuration contradicts the sender's view of which site it is in. That
// happens while an operator adds the key, names another standby, or makes a standby one of the nodes.
func (c *SiteController) agreesOnSites(n epoch.SiteNote) bool {
	if n.Crosses {
		return c.crosses(n.Address)
	}
	return !c.o.Sites.Standby && !c.crosses(n.Address)
}

func (c *SiteController) learnSite(n epoch.SiteNote, listed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.takeSite(c.st.site.Learn(c.st.Lineage, c.log.End(), n, listed))
}

// hearSite takes the note of a caller. A standby that takes over relies on the fence in the answer, and a candidate on
// the end of a fence, so these callers wait until the actor has saved the generation.
func (c *SiteController) hearSite(ctx context.Context, r epoch.PromiseRequest) error {
	n := r.Site
	if n.Address == "" || !c.agreesOnSites(n) {
		return nil
	}
	if err := c.checkRemoteProcess(ctx, r); err != nil {
		return err
	}
	c.learnSite(n, c.lists(n.Address))
	if n.SwitchEpoch == 0 && r.Epoch.Number == 0 && (!n.Crosses || n.Elsewhere || c.o.Sites.Standby) {
		return nil
	}
	if err := c.node.send(ctx, siteCall{note: n}); n.Crosses {
		return err
	}
	return nil // A node with a full disk still votes.
}

// observeRemoteClaim lets a caller from the other site stop the master by its claim, if it cannot set a saved fence.
func (c *SiteController) observeRemoteClaim(ctx context.Context, r epoch.PromiseRequest) {
	if r.Site.Generation == 0 || !c.agreesOnSites(r.Site) {
		c.hearClaim(ctx, r)
	}
}

// runSites keeps in touch with the other site until ctx ends.
func (c *SiteController) runSites(ctx context.Context) {
	ctx = tracing.Untraced(ctx)
	var first, all sync.WaitGroup
	defer all.Wait()
	for _, r := range c.remotes {
		first.Add(1)
		all.Go(func() {
			c.askRemote(ctx, r)
			first.Done()
			c.watchRemote(ctx, r)
		})
	}
	if len(c.o.Sites.Other) > 0 {
		first.Wait()
		close(c.firstCallsDone)
	}
	var listing listingWatch
	for backoff.Sleep(ctx, remoteEvery) {
		c.watchListing(ctx, &listing)
		c.news.Send() // The actor tries again what it could not save.
	}
}

func (c *SiteController) watchRemote(ctx context.Context, r *remote) {
	for {
		pause := remoteEvery
		if time.Since(c.node.State().siteChangedAt) < remoteMemory {
			pause = remoteSoon
		}
		select {
		case <-time.After(pause):
		case <-r.due:
		case <-ctx.Done():
			return
		}
		c.askRemote(ctx, r)
	}
}

// askRemote calls a node of the other site, notes the outcome, and reports whether the node has answered.
func (c *SiteController) askRemote(ctx context.Context, r *remote) (epoch.PeerState, bool) {
	st, req, sent := c.node.State(), c.set.Self, time.Now()
	last := st.Lineage.Epochs.Last().Key()
	if req.First = st.Lineage.Epochs.First(); st.leads && slices.Contains(st.site.Replaced, r.address) {
		promotion := epochs.GenerationFloor(epochs.GenerationOf(last.Number))
		req.Claim = epoch.MasterClaim(st.Lineage, c.claimedEnd(st), promotion, c.o.Address, true)
	}
	call, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()
	h, err := c.set.Promise(call, r.address, req)
	err = cmp.Or(err, h.Check())
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil || sent.Before(r.answered) {
		return h, err == nil
	}
	if r.err = err; err != nil {
		return h, false
	}
	r.state, r.answered = h, sent
	switch {
	case h.Epochs.Last().Key() != last:
	case st.leads:
		r.progress.observe(sent, c.log.End(), h.End)
	case h.WritableMaster:
		c.st.noteCurrent(r.progress.observe(sent, h.End, c.log.End()))
	}
	c.news.Send()
	return h, true
}

func (s *State) noteCurrent(at time.Time) {
	if at.After(s.site.CurrentAt) {
		s.site.CurrentAt = at
	}
}

// askOtherSite calls all nodes of the other site, and returns once wanted of them have given an answer that counts.
func (c *SiteController) askOtherSite(ctx context.Context, wanted int, counts func(epoch.PeerState) bool) (found round) {
	ctx, cancel := context.WithCancel(tracing.Untraced(ctx))
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, r := range c.remotes {
		all.Go(func() {
			if h, ok := c.askRemote(ctx, r); ok && counts(h) {
				mu.Lock()
				defer mu.Unlock()
				if slices.ContainsFunc(found.Peers, func(p epoch.PeerState) bool { return p.NodeID == h.NodeID }) {
					return // An outdated name has led to the same node.
				}
				if found.Peers, found.From = append(found.Peers, h), append(found.From, r.address); len(found.From) >= wanted {
					cancel()
				}
			}
		})
	}
	all.Wait()
	return found
}

// remoteMaster returns the other site's master in the current generation, or the zero value.
func (c *SiteController) remoteMaster() (found master) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.remotes {
		h := r.state
		// A master with another log refuses the link, and says why.
		outdated := c.st.site.Outdates(h.Epochs) && !c.st.Lineage.Epochs.Excludes(c.log.End(), h.Epochs.First())
		if r.responds() && h.WritableMaster && !outdated && h.Epochs.Last().Epoch > found.key.Number {
			found = master{r.address, h.Epochs.Last().Key()}
		}
	}
	return found
}

// checkRemoteProcess refuses a copy of a machine of the other site, which must neither serve nor fence a node.
func (c *SiteController) checkRemoteProcess(ctx context.Context, r epoch.PromiseRequest) error {
	if !c.isRemote(r.Site.Address) {
		return nil
	}
	caller := clonecheck.Caller{
		NodeID: r.NodeID, Address: r.Site.Address, Process: r.Process, Source: r.From, Outside: true,
	}
	verdict := c.callers.Check(ctx, caller, c.set.identifyWait())
	if verdict == clonecheck.Listed {
		c.callers.NoteAdmission(caller)
	}
	return c.callers.Admit(caller, verdict, false)
}

// isRefusedByOtherSite reports whether this process has no peers, and all nodes that answer it take it for a copy.
func (c *SiteController) isRefusedByOtherSite() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.set.N() == 1 && c.identity.refusal() != nil && !slices.ContainsFunc(c.remotes, (*remote).responds)
}
