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

	// Manager.mu guards the following.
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
func (m *Manager) openRemotes(replaced []string) {
	known := slices.Concat(m.o.Sites.Other, m.o.Peers, []string{m.o.Address, m.o.MasterAddress})
	for _, address := range slices.Concat(m.o.Sites.Other, without(replaced, known...)) {
		if !m.o.Sites.Drill {
			m.remotes = append(m.remotes, &remote{address: address, due: syncx.NewWakeup()})
		}
	}
	if len(m.o.Sites.Other) == 0 {
		close(m.askedOtherSite)
	}
}

// isRemote reports whether a slave is of the other site, and therefore confirms nothing.
func (m *Manager) isRemote(address string) bool { return slices.Contains(m.o.Sites.Other, address) }

func (m *Manager) crosses(address string) bool {
	return slices.ContainsFunc(m.remotes, func(r *remote) bool { return r.address == address })
}

// hasAskedOtherSite reports whether the first calls to the other site have ended.
func (m *Manager) hasAskedOtherSite() bool { return syncx.IsClosed(m.askedOtherSite) }

// sitePeers exchanges a SiteNote in each Promise, so that no node asks for a vote without passing on a fence.
type sitePeers struct {
	Peers
	m *Manager
}

// Promise implements Peers.
func (p sitePeers) Promise(ctx context.Context, addr string, r epoch.PromiseRequest) (epoch.PeerState, error) {
	m, asked := p.m, r.Site
	m.mu.Lock()
	r.Site = m.siteNote(addr)
	hasLeft := m.st.site.Unlisted && slices.Contains(m.st.site.Replaced, addr)
	m.mu.Unlock()
	r.Site.SwitchEpoch, r.Site.SwitchEnd, r.Apart = asked.SwitchEpoch, asked.SwitchEnd, hasLeft || r.Site.Crosses
	if hasLeft && r.Epoch.Number > 0 { // Nodes that promised this epoch would hold their elections in its generation.
		if h, err := p.Promise(ctx, addr, m.listingRequest()); err != nil || h.Omits(m.o.NodeID) {
			return epoch.PeerState{}, cmp.Or(err, errNotListed)
		}
	}
	h, err := p.Peers.Promise(ctx, addr, r)
	if err == nil && h.Site.Address != "" {
		m.learnSite(h.Site, m.lists(addr))
	}
	return h, err
}

func (m *Manager) lists(address string) bool {
	return m.isRemote(address) || slices.Contains(m.o.Peers, address)
}

// siteNote returns what this node tells the one at an address, which may be nothing. m.mu is held.
func (m *Manager) siteNote(to string) epoch.SiteNote {
	s, o, crosses := &m.st, m.o.Sites, m.crosses(to)
	if !crosses && s.site.Generation == 0 {
		return epoch.SiteNote{}
	}
	n := epoch.SiteNote{
		Site: s.site.Site, Address: m.o.Address, LogID: s.Lineage.Epochs.First().ID, Crosses: crosses,
		Obstacle: s.Upstream.Reason, Archives: o.Archives,
	}
	if crosses && !m.isRemote(to) { // The generation of a later standby does not belong to the replaced nodes.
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
func (m *Manager) agreesOnSites(n epoch.SiteNote) bool {
	if n.Crosses {
		return m.crosses(n.Address)
	}
	return !m.o.Sites.Standby && !m.crosses(n.Address)
}

func (m *Manager) learnSite(n epoch.SiteNote, listed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.takeSite(m.st.site.Learn(m.st.Lineage, m.log.End(), n, listed))
}

// hearSite takes the note of a caller. A standby that takes over relies on the fence in the answer, and a candidate on
// the end of a fence, so these callers wait until the actor has saved the generation.
func (m *Manager) hearSite(ctx context.Context, r epoch.PromiseRequest) error {
	n := r.Site
	if n.Address == "" || !m.agreesOnSites(n) {
		return nil
	}
	if err := m.checkRemoteProcess(ctx, r); err != nil {
		return err
	}
	m.learnSite(n, m.lists(n.Address))
	if n.SwitchEpoch == 0 && r.Epoch.Number == 0 && (!n.Crosses || n.Elsewhere || m.o.Sites.Standby) {
		return nil
	}
	if err := m.send(ctx, siteCall{note: n}); n.Crosses {
		return err
	}
	return nil // A node with a full disk still votes.
}

// answerOtherSite promises nothing. A caller that cannot set a saved fence here stops the master by its claim.
func (m *Manager) answerOtherSite(ctx context.Context, r epoch.PromiseRequest) epoch.PeerState {
	if r.Site.Generation == 0 || !m.agreesOnSites(r.Site) {
		m.hearClaim(ctx, r)
	}
	return m.ownState(r)
}

// runSites keeps in touch with the other site until ctx ends.
func (m *Manager) runSites(ctx context.Context) {
	ctx = tracing.Untraced(ctx)
	var first, all sync.WaitGroup
	defer all.Wait()
	for _, r := range m.remotes {
		first.Add(1)
		all.Go(func() {
			m.askRemote(ctx, r)
			first.Done()
			m.watchRemote(ctx, r)
		})
	}
	if len(m.o.Sites.Other) > 0 {
		first.Wait()
		close(m.askedOtherSite)
	}
	var listing listingWatch
	for backoff.Sleep(ctx, remoteEvery) {
		m.watchListing(ctx, &listing)
		m.siteNews.Send() // The actor tries again what it could not save.
	}
}

func (m *Manager) watchRemote(ctx context.Context, r *remote) {
	for {
		pause := remoteEvery
		if time.Since(m.State().siteChangedAt) < remoteMemory {
			pause = remoteSoon
		}
		select {
		case <-time.After(pause):
		case <-r.due:
		case <-ctx.Done():
			return
		}
		m.askRemote(ctx, r)
	}
}

// askRemote calls a node of the other site, notes the outcome, and reports whether the node has answered.
func (m *Manager) askRemote(ctx context.Context, r *remote) (epoch.PeerState, bool) {
	st, req, sent := m.State(), m.set.Self, time.Now()
	last := st.Lineage.Epochs.Last().Key()
	if req.First = st.Lineage.Epochs.First(); st.leads && slices.Contains(st.site.Replaced, r.address) {
		promotion := epochs.GenerationFloor(epochs.GenerationOf(last.Number))
		req.Claim = epoch.MasterClaim(st.Lineage, m.claimedEnd(st), promotion, m.o.Address, true)
	}
	call, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()
	h, err := m.set.Promise(call, r.address, req)
	err = cmp.Or(err, h.Check())
	m.mu.Lock()
	defer m.mu.Unlock()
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
		r.progress.observe(sent, m.log.End(), h.End)
	case h.WritableMaster:
		m.st.noteCurrent(r.progress.observe(sent, h.End, m.log.End()))
	}
	m.siteNews.Send()
	return h, true
}

func (s *State) noteCurrent(at time.Time) {
	if at.After(s.site.CurrentAt) {
		s.site.CurrentAt = at
	}
}

// askOtherSite calls all nodes of the other site, and returns once wanted of them have given an answer that counts.
func (m *Manager) askOtherSite(ctx context.Context, wanted int, counts func(epoch.PeerState) bool) (found round) {
	ctx, cancel := context.WithCancel(tracing.Untraced(ctx))
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, r := range m.remotes {
		all.Go(func() {
			if h, ok := m.askRemote(ctx, r); ok && counts(h) {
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
func (m *Manager) remoteMaster() (found master) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.remotes {
		h := r.state
		// A master with another log refuses the link, and says why.
		outdated := m.st.site.Outdates(h.Epochs) && !m.st.Lineage.Epochs.Excludes(m.log.End(), h.Epochs.First())
		if r.responds() && h.WritableMaster && !outdated && h.Epochs.Last().Epoch > found.key.Number {
			found = master{r.address, h.Epochs.Last().Key()}
		}
	}
	return found
}
