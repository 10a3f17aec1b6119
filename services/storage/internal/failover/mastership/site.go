package mastership

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/storage/internal/failover/clonecheck"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/statefile"
)

// SiteController tracks which of a group's two sites may serve, calls the other site, and moves the master between
// them. Any goroutine may learn of a new generation, and State then refuses puts and votes at once. This file has the
// part that runs on the actor: it saves the generation, and ends the role that the generation rules out.
type SiteController struct {
	node         localNode
	opts         Options
	log          Log
	slaveLinks   SlaveLinks
	peers        peerSet
	stateFiles   *statefile.Files
	slog         *slog.Logger
	cloneChecker *clonecheck.Registry
	cloneStatus  *ownCloneStatus
	promoting    *atomic.Bool // It is true while a promotion or a change of the site runs.

	// The node's lock and State are shared, so that a generation is compared with the epochs and published in one step.
	mu    *sync.Mutex
	state *State

	remotes              []*remoteNode // The list does not change after Open.
	reconcileDue         syncx.Wakeup  // It makes the actor call reconcile.
	firstRemoteCallsDone chan struct{} // It is closed when the first calls to the other site have ended.

	// Only the actor uses the following.
	savedRecord      *statefile.SiteRecord // It is nil while the content of the file is not known.
	reconciledRole   siteRole              // the node's role when reconcile last ran
	lastRemoteMaster knownMaster           // the last master that was found at the other site
}

// localNode is what a SiteController needs from the Manager.
type localNode interface {
	State() State
	updateState(func(*State))
	callActor(context.Context, actorMessage) error
	drainAndCatchUp(ctx context.Context, addr string, end int64, flushesAhead bool) (release func(), err error)
	runPromotion(ctx context.Context, s epoch.LeadFacts, r pollResult, planned bool) error

	// The caller holds the lock.
	publishPutRefusal()
	restartElectionTimer()

	// The caller is the actor.
	stepDown(next epoch.Lineage, reason error) error
	stopWrites(reason, remedy string) error
	stopTask(reason error)
	dropFollowers(reason error)
}

// siteState is the part of State that only the SiteController changes.
type siteState struct {
	site                statefile.SiteRecord
	generationChangedAt time.Time // when the node last learned of a new generation
	promotionEpoch      int64     // the number of the epoch with which a standby has become master, or 0
	divergentMaster     divergentMaster
}

// saveAgeEvery is how often a node that copies the other site saves when it was last caught up.
const saveAgeEvery = time.Minute

// SiteOptions is the configuration of a group that knows its standby. The zero value is a group without one.
type SiteOptions struct {
	// Remotes has the gRPC addresses of the other site: the standby's address, or on the standby each node's.
	Remotes []string
	// IsStandby says that this node is the standby. With Drill it has no contact with the group, and Remotes is empty.
	IsStandby, Drill bool
	// HasArchive says that the node has an archive.
	HasArchive bool
	// ConfigSyncProblem returns, without waiting, what is wrong with the node's config sync node. It may be nil.
	ConfigSyncProblem func() string
}

func (s SiteOptions) hasStandby() bool { return s.IsStandby || len(s.Remotes) > 0 }

const remedyEndDrill = "to end the drill, stop the standby, empty its data directory, and start it without the drill"

var (
	errSiteChanged = errdefs.New(errdefs.Aborted, "SITE_CHANGED", "the master moves between the nodes and the standby").
			WithRemedy("wait: this node is about to find the master")
	errDrill = errdefs.New(errdefs.FailedPrecondition, "STANDBY_IN_DRILL", "this standby is used for a drill").
			WithRemedy(remedyEndDrill)
	errSiteNotSaved = errdefs.New(errdefs.FailedPrecondition, epoch.ReasonCannotSave,
		"the node cannot save which site may serve").WithRemedy(remedyCannotSave)
	errFolderOfMaster = errdefs.New(errdefs.FailedPrecondition, "FOLDER_OF_MASTER",
		"the folder is that of a master, and may have the only copy of some messages").
		WithRemedy("start the standby in an empty folder, or demote the node first")
)

// siteRole is what decides the task of a node, beside its lineage.
type siteRole struct {
	generation       int64
	followsOtherSite bool
}

// loadRecord reads the saved record, and adapts it to a node that has become the standby or has ceased to be it.
func (c *SiteController) loadRecord() error {
	saved, err := c.stateFiles.ReadSite()
	if err != nil {
		return err
	}
	r, o, st := saved, c.opts.Sites, c.node.State()
	switch becomesStandby := o.IsStandby && !r.Standby && !r.Elsewhere; {
	case r.Drill && !o.Drill:
		return errDrill.WithMsg("a drill has used this folder, so it is no copy of the broker group any more")
	case o.Drill && !r.Drill && (st.Lineage.Role.IsMaster() || r.Standby && !r.Elsewhere):
		return errFolderOfMaster.WithRemedy("run a drill only while the standby copies its broker group")
	case becomesStandby && st.Lineage.Role.IsMaster():
		return errFolderOfMaster
	case becomesStandby:
		r.Site, r.Replaced = epoch.Site{Elsewhere: true}, nil
	case !o.IsStandby && r.Standby && r.FollowsOtherSite(st.Lineage.Epochs, true):
		r.Site = epoch.Site{}
	}
	if r.CurrentAt.After(time.Now()) { // The clock was wrong then, or is now.
		r.CurrentAt = time.Time{}
	}
	r.Standby, r.Drill, r.Unlisted = o.IsStandby, o.Drill, r.Unlisted && c.opts.mayBeUnlistedStandby()
	c.savedRecord, c.reconciledRole = &saved, siteRole{r.Generation, r.FollowsOtherSite(st.Lineage.Epochs, r.Standby)}
	c.node.updateState(func(s *State) { s.site = r })
	c.initRemotes(r.Replaced)
	if r.Drill { // Otherwise the node starts on a full disk too, and reconcile saves the record later.
		return c.saveRecord(r, 0)
	}
	return nil
}

// saveRecord makes r durable, unless it differs from the saved record only by at most slack in CurrentAt.
func (c *SiteController) saveRecord(r statefile.SiteRecord, slack time.Duration) error {
	if old := c.savedRecord; old != nil && r.CurrentAt.Sub(old.CurrentAt).Abs() <= slack {
		rest := r
		if rest.CurrentAt = old.CurrentAt; reflect.DeepEqual(rest, *old) {
			return nil
		}
	}
	c.savedRecord = nil // After a failure the file may hold either record.
	switch err := c.stateFiles.WriteSite(r); {
	case errors.Is(err, vfs.ErrNoSpace):
		return errSiteNotSaved.Wrap(err).WithRemedy("the disk of %s is full: free some space on it", c.opts.OwnAddress)
	case err != nil:
		return errSiteNotSaved.Wrap(err).WithRemedy("make the data directory of %s writable", c.opts.OwnAddress)
	}
	c.savedRecord = &r
	return nil
}

// recordWithSite returns the record of a node that knows of a generation.
func (c *SiteController) recordWithSite(r statefile.SiteRecord, site epoch.Site) statefile.SiteRecord {
	if r.Site = site; r.Standby && site.Elsewhere {
		r.Replaced = nil
	} else if r.Standby {
		r.Replaced = c.opts.Sites.Remotes
	}
	return r
}

// adoptGeneration makes a generation current, unless a later one is known. c.mu is held.
func (c *SiteController) adoptGeneration(site epoch.Site) {
	was := c.state.site.Site
	if site == was || site.Generation < was.Generation {
		return
	}
	c.state.site = c.recordWithSite(c.state.site, site)
	c.node.publishPutRefusal()
	c.reconcileDue.Send()
	if site.Generation > was.Generation {
		c.state.generationChangedAt = time.Now()
		c.slog.Info("a new generation begins", "generation", site.Generation, "at_this_site", !site.Elsewhere)
		c.node.restartElectionTimer()
	}
	c.callRemotesNow()
}

// callRemotesNow ends the pause before the next call to each node of the other site.
func (c *SiteController) callRemotesNow() {
	for _, r := range c.remotes {
		r.callDue.Send()
	}
}

// saveAndAdoptGeneration saves a decision of this node before any other node can learn of it.
func (c *SiteController) saveAndAdoptGeneration(site epoch.Site) error {
	if err := c.saveRecord(c.recordWithSite(c.node.State().site, site), 0); err != nil {
		return err
	}
	c.node.updateState(func(*State) { c.adoptGeneration(site) })
	return c.reconcile()
}

// decideGeneration carries out a siteCall. isDrained says that this master holds its puts back.
func (c *SiteController) decideGeneration(call siteCall, isDrained bool) error {
	st := c.node.State()
	site := st.site.Site
	switch asked := call.report; {
	case call.forceGeneration && site.Elsewhere:
		return c.saveAndAdoptGeneration(site.NextGeneration(st.Lineage, false))
	case call.forceGeneration: // The other site may truncate its log for the unused generation, never for a forced one.
		return c.saveAndAdoptGeneration(site.NextGeneration(st.Lineage, true).NextGeneration(st.Lineage, false))
	case call.joinOtherSite && site.Elsewhere:
		site.Joined = true
		return c.saveAndAdoptGeneration(site)
	case isDrained && !site.Elsewhere &&
		asked.SwitchEpochID == st.Lineage.Epochs.Last().ID && asked.SwitchEnd == c.log.End():
		return c.saveAndAdoptGeneration(site.NextGeneration(st.Lineage, true))
	}
	return c.reconcile()
}

// reconcile saves the generation, and ends a role that it rules out. The role ends even if the save fails.
func (c *SiteController) reconcile() error {
	st := c.node.State()
	site := st.site
	// A standby on an older copy of its folder has no Asked, and cannot know whether the generation was used.
	if site.Standby && site.Asked == site.Generation && site.IsSwitchPending(st.Lineage) && !c.promoting.Load() {
		c.slog.Warn("a switch to this standby was interrupted, so the nodes serve again")
		return c.saveAndAdoptGeneration(site.NextGeneration(st.Lineage, true))
	}
	source, role := c.remoteMaster(), siteRole{site.Generation, site.FollowsOtherSite(st.Lineage.Epochs, site.Standby)}
	err := cmp.Or(c.saveRecord(site, saveAgeEvery), c.endOutdatedRole(site.Site, source))
	switch {
	case c.node.State().isCurrentMaster:
	case role != c.reconciledRole:
		c.node.stopTask(errSiteChanged)
		c.node.dropFollowers(errSiteChanged)
		c.node.updateState(func(s *State) { s.MasterAddress, s.Upstream.Address = "", "" })
	case role.followsOtherSite && source.addr != "" && source != c.lastRemoteMaster:
		c.node.stopTask(errMasterChanged)
	}
	c.reconciledRole, c.lastRemoteMaster = role, cmp.Or(source, c.lastRemoteMaster)
	return err
}

// endOutdatedRole stops a master of an earlier generation, and one on a copy of a machine. A master without ha.failover
// keeps its role during a planned switch, because no node would elect it again if the standby gave the generation back.
func (c *SiteController) endOutdatedRole(site epoch.Site, source knownMaster) (err error) {
	st := c.node.State()
	outdated := site.Elsewhere || st.isCurrentMaster && site.IsNewerThanLog(st.Lineage.Epochs)
	replaced := site.Elsewhere && (c.opts.Sites.IsStandby || !site.Joined || source.addr != "")
	switch {
	case st.isCurrentMaster && !outdated && c.isRefusedAsClone():
		err = c.node.stopWrites(epoch.ReasonSameNode, "stop this process if it runs on a copy of a machine")
	case !st.Lineage.Role.IsMaster() || !outdated:
		return nil
	case c.opts.AutoFailover || replaced:
		err = c.node.stepDown(epoch.AfterStepDown(st.Lineage), errSiteChanged)
	case st.isCurrentMaster:
		err = c.node.stopWrites(errSiteChanged.Reason, errSiteChanged.Remedy)
	default:
		return nil
	}
	if err == nil {
		c.node.stopTask(errSiteChanged)
	}
	return err
}

// findRemoteUpstream returns the master that a node of the passive site has to follow, or why there is none.
func (c *SiteController) findRemoteUpstream(ctx context.Context) (address string, err error) {
	if !c.opts.Sites.hasStandby() { // It may be that no node calls this one when the generation comes back.
		c.peers.Poll(ctx)
		c.fetchUpstreamState(ctx, c.peers)
	}
	st, source := c.node.State(), c.remoteMaster()
	switch {
	case st.site.Drill:
		return "", errDrill.WithRemedy("rehearse the promotion with `tandemctl promote %s --force`", c.opts.OwnAddress)
	case !c.opts.Sites.hasStandby():
		return "", linkRefusal(epoch.ReasonFenced, remedyUnknownStandby)
	case !st.site.FollowsOtherSite(st.Lineage.Epochs, st.site.Standby):
		return "", linkRefusal(epoch.ReasonFenced, fencedRemedy(c.opts.OwnAddress, st.site.Standby))
	case source.addr == "" || st.Role.IsMaster():
		return "", ErrNoUpstream.WithRemedy("%s", c.silentSiteRemedy())
	}
	return source.addr, nil
}
