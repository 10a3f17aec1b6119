package mastership

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

const (
	// prepareWait is how long a call without a deadline waits for its site to catch up.
	prepareWait = 20 * time.Second
	// maxSwitchLag is the age of a copy below which a switch has the master hold its puts back.
	maxSwitchLag = 2 * time.Second
	// maxSwitchHold bounds that hold, as the link between the sites may break during it.
	maxSwitchHold = 4 * time.Second
	// switchPeerTimeout is how long a node waits for a silent peer right after a switch, as sends wait meanwhile.
	switchPeerTimeout = 500 * time.Millisecond
)

// Errors of Switch, Rejoin and Unfence.
var (
	// ErrNoStandby says that the node knows of no other site.
	ErrNoStandby = errdefs.New(errdefs.FailedPrecondition, "NO_STANDBY", "this node knows of no standby").
			WithRemedy("name the standby on all machines: with `standby` in a broker, and `ha.standby` in a storage")
	// ErrSiteNotChanged says that the master stays at its site. Metadata: reason.
	ErrSiteNotChanged = errdefs.New(errdefs.FailedPrecondition, "SITE_NOT_CHANGED", "the master stays at its site").
				WithRemedy("see `tandemctl status` at both sites, and repeat the command")
	// ErrSiteWithoutMaster says that this site has the generation, and has yet to get a master. Metadata: reason.
	ErrSiteWithoutMaster = errdefs.New(errdefs.Unavailable, "SITE_WITHOUT_MASTER",
		"this site may serve now, but it has no master yet").
		WithRemedy("start the other nodes of this site, and repeat the command")
)

// SiteChangeResult is the result of Switch, Rejoin or Unfence.
type SiteChangeResult struct {
	Master     string // the master's gRPC address
	Generation int64
	Epoch      int64 // the last epoch of this node's log
	Unchanged  bool  // There was nothing to do.
}

func siteRefusal(reason, remedy string, args ...any) error {
	return ErrSiteNotChanged.With("reason", reason).WithRemedy(remedy, args...)
}

// withReasonOf gives an error the reason and the remedy of its cause.
func withReasonOf(e *errdefs.Error, cause error) error {
	reason := reasonOf(cause)
	if c := errdefs.As(cause); c != nil {
		reason = cmp.Or(c.Meta["reason"], reason)
	}
	return e.With("reason", reason).WithRemedy("%s", remedyOf(cause))
}

func isServingMaster(h epoch.PeerState) bool {
	return h.WritableMaster && h.Ballot.CannotServeReason == ""
}

func masterServesError(e *errdefs.Error, addr string) error {
	return e.With("reason", "MASTER_SERVES").WithRemedy("the master %s responds and takes sends. "+
		"`tandemctl standby switch` moves the master without a loss, and a drill leaves it alone. "+
		"To stop it and give up what only it has, add --depose", addr)
}

// forceNextGeneration takes the next generation without the consent of the other site.
func (c *SiteController) forceNextGeneration(ctx context.Context, refusal *errdefs.Error, depose bool) error {
	c.cloneStatus.forgetRefusals()
	if r := c.pollOtherSite(ctx, 1, isServingMaster); len(r.Addresses) > 0 && !depose {
		return masterServesError(refusal, r.Addresses[0])
	}
	if duplicate := c.cloneStatus.refusal(); duplicate != nil {
		return withReasonOf(refusal, duplicate)
	}
	if ctx.Err() != nil { // The other site had no time to answer.
		return context.Cause(ctx)
	}
	return c.node.callActor(ctx, siteCall{forceGeneration: true})
}

// remedyNoCopy is also for a standby on a restored folder, whose new log could not fence the old nodes.
const remedyNoCopy = "this standby has never copied its broker group. To serve an archive or a backup here, stop the " +
	"standby, restore into an empty data directory, and start it as the only node, without a standby " +
	"(\"Stay at the second site\" in the manual). Keep the old nodes stopped, because a restored node cannot fence them"

// ensureSiteMayServe returns nil once the generation belongs to this node's site. A forced standby takes it.
func (c *SiteController) ensureSiteMayServe(ctx context.Context, force, depose bool) error {
	st := c.node.State()
	refusal := ErrNotPromoted.With("reason", "OTHER_SITE")
	switch site := st.site; {
	case !site.Elsewhere && (!site.Standby || !site.IsSwitchPending(st.Lineage)):
		return nil
	case !site.Standby:
		return refusal.WithRemedy("the standby has taken over. `tandemctl standby switch %[1]s` moves the master back. "+
			"Only if the standby is lost for good: `tandemctl standby unfence %[1]s`", c.opts.OwnAddress)
	case !force:
		return refusal.WithRemedy("this node is the standby. `tandemctl standby switch %s` makes it the master without "+
			"a loss. Only if the other site is lost: add --force", c.opts.OwnAddress)
	case len(st.Lineage.Epochs) == 0:
		return ErrNotPromoted.With("reason", "NO_COPY").WithRemedy(remedyNoCopy)
	}
	return c.forceNextGeneration(ctx, ErrNotPromoted, depose)
}

// runSiteCommand runs an operator's command in a span. Only one such command or promotion runs at a time.
func (c *SiteController) runSiteCommand(
	ctx context.Context, name string, change func(context.Context) (SiteChangeResult, error),
) (done SiteChangeResult, err error) {
	ctx, span := tracing.StartEvent(ctx, c.opts.Tracer, name, trace.WithAttributes(c.opts.nodeAttribute()))
	defer func() { tracing.End(span, err) }()
	switch {
	case c.opts.Sites.Drill:
		return done, errDrill
	case !c.opts.Sites.hasStandby() && c.node.State().site.Generation == 0:
		return done, ErrNoStandby
	case !c.opts.Sites.hasStandby() &&
		(c.node.State().site.Unlisted || c.peers.GroupSize() == 1 && c.opts.MasterAddress != ""):
		return done, siteRefusal(epoch.ReasonNotListed, "the broker group does not list this slave: name one of its nodes")
	case !c.promoting.CompareAndSwap(false, true):
		return done, siteRefusal("PROMOTION_RUNNING", "wait until the change that runs has ended, and repeat the command")
	}
	defer c.reconcileDue.Send() // An unused generation goes back to the other site.
	defer c.promoting.Store(false)
	done, err = change(ctx)
	st := c.node.State()
	done.Generation, done.Epoch = st.site.Generation, st.Lineage.Epochs.Last().Epoch
	return done, err
}

// Unfence lets this node's site serve again with the data that it has.
func (c *SiteController) Unfence(ctx context.Context, depose bool) (SiteChangeResult, error) {
	return c.runSiteCommand(ctx, "lift fence", func(ctx context.Context) (SiteChangeResult, error) {
		fenced := c.node.State().site.Elsewhere
		if c.opts.Sites.IsStandby {
			return SiteChangeResult{}, siteRefusal("OTHER_SITE", "this node is the standby: name one of the group's nodes")
		}
		if fenced {
			if err := c.forceNextGeneration(ctx, ErrSiteNotChanged, depose); err != nil {
				return SiteChangeResult{}, err
			}
		}
		done, err := c.promoteIfNoMaster(ctx)
		done.Unchanged = done.Unchanged && !fenced
		return done, err
	})
}

// Rejoin lets this node's site give up its own history, and returns when the node follows the other site's master.
func (c *SiteController) Rejoin(ctx context.Context) (SiteChangeResult, error) {
	return c.runSiteCommand(ctx, "rejoin", func(ctx context.Context) (SiteChangeResult, error) {
		st := c.node.State()
		if !st.site.Elsewhere {
			return SiteChangeResult{}, siteRefusal("NOT_FENCED", "this node's site may serve: name a node of the fenced site")
		}
		var source pollResult
		err := retryUntil(ctx, preparationDeadline(ctx), func() (err error) {
			source, err = c.joinOtherSite(ctx)
			return err
		})
		return SiteChangeResult{Master: source.MasterAddress(), Unchanged: !st.site.FencesLog(st.Lineage.Epochs)}, err
	})
}

// Switch makes this node the master in place of the other site's master, which loses nothing.
func (c *SiteController) Switch(ctx context.Context) (SiteChangeResult, error) {
	return c.runSiteCommand(ctx, "switch site", func(ctx context.Context) (SiteChangeResult, error) {
		var source pollResult
		err := retryUntil(ctx, preparationDeadline(ctx), func() (err error) {
			if source = (pollResult{}); c.node.State().site.Elsewhere {
				source, err = c.prepareSwitch(ctx)
			}
			return err
		})
		switch st := c.node.State(); {
		case err != nil:
			return SiteChangeResult{}, err
		case len(source.Addresses) > 0:
			return SiteChangeResult{Master: c.opts.OwnAddress}, c.takeOverFrom(ctx, source.Addresses[0], source.States[0])
		case st.site.Standby && st.site.IsSwitchPending(st.Lineage):
			return SiteChangeResult{}, siteRefusal(errSiteChanged.Reason, "an earlier switch is unfinished: repeat the command. "+
				"If this standby runs on an older copy of its folder, use `tandemctl standby unfence` on a node")
		}
		return c.promoteIfNoMaster(ctx)
	})
}

// preparationDeadline leaves a third of the caller's time for the change itself.
func preparationDeadline(ctx context.Context) time.Time {
	if deadline, ok := ctx.Deadline(); ok {
		return deadline.Add(-time.Until(deadline) / 3)
	}
	return time.Now().Add(prepareWait)
}

// retryUntil calls try until it succeeds, and returns its last error once the time is over or waiting is of no use.
func retryUntil(ctx context.Context, until time.Time, try func() error) error {
	for pause := (backoff.Backoff{Min: 10 * time.Millisecond, Max: remoteInterval}); ; {
		if err := try(); err == nil || needsOperator(err) || time.Now().After(until) || !pause.Wait(ctx) {
			return err
		}
	}
}

func needsOperator(err error) bool {
	e := errdefs.As(err)
	return e != nil && (e.Reason == epoch.ReasonCannotSave || e.Meta["reason"] == reasonLostData)
}

// joinOtherSite lets this site copy the other site's master, and returns that master once this node follows it.
func (c *SiteController) joinOtherSite(ctx context.Context) (pollResult, error) {
	r := c.pollOtherSite(ctx, 1, func(h epoch.PeerState) bool {
		return h.WritableMaster && !c.node.State().site.IsNewerThanLog(h.Epochs)
	})
	if len(r.Addresses) == 0 {
		reason := ErrNoUpstream.Reason
		if c.standbyHasLostData() {
			reason = reasonLostData
		}
		return r, siteRefusal(reason, "%s", c.silentSiteRemedy())
	}
	if err := c.node.callActor(ctx, siteCall{joinOtherSite: true}); err != nil {
		return r, err
	}
	st := c.node.State()
	if st.upstreamID == epoch.None || st.Lineage.Epochs.Last().Key() != r.States[0].Epochs.Last().Key() {
		return r, siteRefusal(cmp.Or(st.Upstream.Reason, epoch.ReasonNotFollowing), "this node does not follow %s yet: %s",
			r.Addresses[0], cmp.Or(st.Upstream.Remedy, "repeat the command"))
	}
	return r, nil
}

// prepareSwitch returns the other site's master if a switch can be expected to succeed now. Sends go on meanwhile.
func (c *SiteController) prepareSwitch(ctx context.Context) (pollResult, error) {
	r, err := c.joinOtherSite(ctx)
	if err != nil {
		return r, err
	}
	tables := c.awaitTablesCaughtUp(ctx)
	st, source := c.node.State(), r.States[0]
	needed := epoch.FencedNodesNeeded(source, len(c.opts.Sites.Remotes))
	knowsStandby := func(h epoch.PeerState) bool { return h.Site.Address != "" }
	switch {
	case !knowsStandby(source):
		return r, siteRefusal(reasonKeyMissing, "%s: %s", r.Addresses[0], remedyKeyMissing)
	case source.Site.HasArchive && !c.opts.Sites.HasArchive:
		return r, siteRefusal(reasonArchiveDiffers, remedyArchiveDiffers)
	case !st.Lineage.Complete() || time.Since(st.site.CurrentAt) > maxSwitchLag:
		return r, siteRefusal(ErrBehind.Reason, "this node lacks %d bytes: repeat the command when it has caught up",
			max(0, source.End-c.log.End()))
	case tables.State == epoch.SyncDown || tables.TablesBehind:
		return r, siteRefusal(epoch.ReasonNoTables, "start the config sync nodes of both sites, and let them catch up")
	case lacksOffsetsOfSite(tables, source):
		return r, siteRefusal(epoch.ReasonNoTables, "this site has not copied the consumer offsets of %s yet: the config "+
			"sync node there must lead first, and `tandemctl config status` says what keeps it", r.Addresses[0])
	case len(c.pollOtherSite(ctx, needed, knowsStandby).Addresses) < needed:
		return r, siteRefusal(epoch.ReasonNotEnoughNodes, "%d nodes of the other site must respond and know the standby",
			needed)
	}
	_, err = c.awaitPeersCaughtUp(ctx, source.End)
	return r, err
}

// lacksOffsetsOfSite reports whether the local offsets are from before the source's generation. If this site has lost a
// split, they may have passed messages whose retries are truncated.
func lacksOffsetsOfSite(local epoch.ConfigSyncStatus, source epoch.PeerState) bool {
	return local.State != epoch.SyncNotConfigured &&
		epochs.GenerationOf(local.OffsetsEpoch) < epochs.GenerationOf(source.Epochs.Last().Epoch)
}

// awaitPeersCaughtUp waits briefly until enough peers have this node's log up to end, and returns their states.
func (c *SiteController) awaitPeersCaughtUp(ctx context.Context, end int64) (r pollResult, err error) {
	needed := epoch.CopiesNeededForSwitch(c.peers.GroupSize(), c.opts.requiredAcks())
	last := c.node.State().Lineage.Epochs.Last().Key()
	if needed == 0 {
		return r, nil
	}
	enough := func(r pollResult) bool {
		lacks := func(h epoch.PeerState) bool { return !h.Complete || h.Epochs.Last().Key() != last || h.End < end }
		return len(slices.DeleteFunc(slices.Clone(r.States), lacks)) >= needed
	}
	err = retryUntil(ctx, time.Now().Add(drainWait), func() error {
		asking, cancel := context.WithTimeout(tracing.Untraced(ctx), remoteInterval)
		defer cancel()
		r = c.peers.askAll(asking, c.peers.BaseRequest, func(r pollResult) {
			if enough(r) {
				cancel()
			}
		})
		if enough(r) {
			return nil
		}
		return siteRefusal(epoch.ReasonNotEnoughNodes, "%d nodes of this site must have caught up with the standby%s",
			needed+1, r.SilentPeersText())
	})
	return r, err
}

// takeOverFrom is the part of a switch during which sends wait.
func (c *SiteController) takeOverFrom(ctx context.Context, addr string, source epoch.PeerState) error {
	release, err := c.node.drainAndCatchUp(ctx, addr, source.End, true)
	if err != nil {
		return siteRefusal(reasonOf(err), "%s has not handed over: repeat the command when this node is in sync", addr)
	}
	defer release()
	last, end := c.node.State().Lineage.Epochs.Last().Key(), c.log.End()
	if _, err := c.log.FlushNow(ctx); err != nil {
		return err
	}
	peers, err := c.awaitPeersCaughtUp(ctx, end)
	if err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // From here on, finishing is the quickest way to a master.
	if err := c.fenceOtherSite(ctx, addr, source, last, end); err != nil {
		return err
	}
	return c.promoteWithinSite(ctx, peers, true)
}

// fenceOtherSite has the master at addr give the generation away, and makes sure that its site elects no other master.
func (c *SiteController) fenceOtherSite(
	ctx context.Context, addr string, source epoch.PeerState, last epochs.Key, end int64,
) (err error) {
	ctx, span := c.opts.startStepSpan(ctx, "fence other site", trace.WithAttributes(tracing.Server(addr)...))
	defer func() { tracing.End(span, err) }()
	c.node.updateState(func(s *State) { s.site.Asked = s.site.NextGeneration(s.Lineage, true).Generation })
	if err := c.node.callActor(ctx, siteCall{}); err != nil {
		return err
	}
	req := c.peers.BaseRequest
	req.Site.SwitchEpochID, req.Site.SwitchEnd = last.ID, end
	call, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()
	_, refusal := c.peers.Promise(call, addr, req) // If the answer is lost, the next calls still bring the generation.
	if c.node.State().site.Elsewhere {
		c.pollOtherSite(ctx, 1, func(h epoch.PeerState) bool { return h.Site.Elsewhere })
	}
	site, needed := c.node.State().site, epoch.FencedNodesNeeded(source, len(c.opts.Sites.Remotes))
	if e := errdefs.As(refusal); site.Elsewhere && e != nil && e.Reason == epoch.ReasonCannotSave {
		remedy := "the master cannot save the switch; " + e.Remedy + ", and repeat the command"
		if !site.Standby {
			remedy += ". Or stop the standby, and give up what only it has: `tandemctl standby unfence " + c.opts.OwnAddress + "`"
		}
		return siteRefusal(e.Reason, "%s", remedy)
	}
	isFenced := func(h epoch.PeerState) bool {
		hasNoMore := h.Promised.Number > 0 && h.HighestEpoch().Number <= last.Number
		return h.Site.Elsewhere && h.Site.Generation == site.Generation && hasNoMore
	}
	if site.Elsewhere || needed > 1 && len(c.pollOtherSite(ctx, needed, isFenced).Addresses) < needed {
		return siteRefusal("FENCE_NOT_CONFIRMED", "the other site has not confirmed the switch. One site serves as soon "+
			"as the sites reach each other: see `tandemctl status`, and repeat the command")
	}
	return nil
}

// promoteIfNoMaster makes this node the master, unless its site has one.
func (c *SiteController) promoteIfNoMaster(ctx context.Context) (SiteChangeResult, error) {
	r := c.peers.Poll(ctx)
	switch st, i := c.node.State(), r.masterIndex(); {
	case st.isCurrentMaster:
		return SiteChangeResult{Master: c.opts.OwnAddress, Unchanged: true}, nil
	case i >= 0 && !st.site.IsNewerThanLog(r.States[i].Epochs):
		return SiteChangeResult{Master: r.Addresses[i], Unchanged: true}, nil
	case c.opts.requiredAcks() == 0 && c.peers.GroupSize() > 1 && !st.Role.IsMaster() && !st.site.IsNewerThanLog(st.Lineage.Epochs):
		// An asynchronous master that is only cut off would go on beside this node.
		return SiteChangeResult{}, siteRefusal(ErrNoUpstream.Reason, "this site serves already, but its master does not "+
			"respond to this node: see `tandemctl status`%s", r.SilentPeersText())
	}
	return SiteChangeResult{Master: c.opts.OwnAddress}, c.promoteWithinSite(ctx, r, false)
}

// promoteWithinSite promotes this node among its peers, whose states r has.
func (c *SiteController) promoteWithinSite(ctx context.Context, r pollResult, planned bool) error {
	q := &leadFactsQuery{}
	err := cmp.Or(c.node.callActor(ctx, siteCall{}), c.node.callActor(ctx, q))
	if err == nil {
		s := q.state
		s.IsPromotion, s.Force, s.StartWaitOver, s.Peers = true, false, true, r.States
		s.Lineage.Role = c.opts.MasterRole // A master copies a better log, where a slave would be refused.
		err = c.node.runPromotion(ctx, s, r, planned)
	}
	if err != nil && !c.node.State().isCurrentMaster {
		return withReasonOf(ErrSiteWithoutMaster, err)
	}
	return nil
}

// peerTimeout returns how long a node that is about to lead or to follow waits for its peers.
func (c *SiteController) peerTimeout() time.Duration {
	if st := c.node.State(); st.site.Joined && time.Since(st.generationChangedAt) < remoteAnswerTTL {
		return switchPeerTimeout
	}
	return callTimeout
}

// maxPutHoldTime returns for how long puts are held back for the node with this id.
func (c *SiteController) maxPutHoldTime(id int64) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.remotes {
		if r.responds() && r.state.NodeID == id && c.isConfiguredRemote(r.address) {
			return min(c.opts.MaxPutHoldTime, maxSwitchHold)
		}
	}
	return c.opts.MaxPutHoldTime
}

// awaitTablesCaughtUp returns the state of the config sync node, after a short wait if it lacks committed changes.
func (c *SiteController) awaitTablesCaughtUp(ctx context.Context) epoch.ConfigSyncStatus {
	for deadline := time.Now().Add(tablesWait); ; {
		s := c.opts.ConfigSyncState()
		if !s.TablesBehind || time.Now().After(deadline) || !backoff.Sleep(ctx, versionPollPause) {
			return s
		}
	}
}
