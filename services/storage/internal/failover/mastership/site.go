package mastership

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/statefile"
)

// Any goroutine may learn of a new generation, and State then refuses puts and votes at once. This file has the actor's
// part: it saves the generation, and ends the role that the generation rules out.

// saveAgeEvery is how often a copy saves the time at which it was last current.
const saveAgeEvery = time.Minute

// Sites is the configuration of a group that knows its standby. The zero value is a group without one.
type Sites struct {
	// Other has the gRPC addresses of the other site: the standby's address, or on the standby each node's.
	Other []string
	// Standby says that this node is the standby. With Drill it has no contact with the group, and Other is empty.
	Standby, Drill bool
	// Archives says that the node has an archive.
	Archives bool
	// TablesObstacle returns, without waiting, what is wrong with the node's config sync node. It may be nil.
	TablesObstacle func() string
}

func (s Sites) declared() bool { return s.Standby || len(s.Other) > 0 }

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
	generation int64
	copies     bool
}

// loadSite reads the saved record, and adapts it to a node that has become the standby or has ceased to be it.
func (m *Manager) loadSite() error {
	saved, err := m.saved.ReadSite()
	if err != nil {
		return err
	}
	r, o := saved, m.o.Sites
	switch becomesStandby := o.Standby && !r.Standby && !r.Elsewhere; {
	case r.Drill && !o.Drill:
		return errDrill.WithMsg("a drill has used this folder, so it is no copy of the broker group any more")
	case o.Drill && !r.Drill && (m.lin.Role.Master() || r.Standby && !r.Elsewhere):
		return errFolderOfMaster.WithRemedy("run a drill only while the standby copies its broker group")
	case becomesStandby && m.lin.Role.Master():
		return errFolderOfMaster
	case becomesStandby:
		r.Site, r.Replaced = epoch.Site{Elsewhere: true}, nil
	case !o.Standby && r.Standby && r.Copies(m.lin.Epochs, true):
		r.Site = epoch.Site{}
	}
	if r.CurrentAt.After(time.Now()) { // The clock was wrong then, or is now.
		r.CurrentAt = time.Time{}
	}
	r.Standby, r.Drill, r.Unlisted = o.Standby, o.Drill, r.Unlisted && m.o.mayBeUnlisted()
	m.savedSite, m.siteRole = &saved, siteRole{r.Generation, r.Copies(m.lin.Epochs, r.Standby)}
	m.update(func(s *State) { s.site = r })
	m.openRemotes(r.Replaced)
	if r.Drill { // Otherwise the node starts on a full disk too, and reviewSite saves the record later.
		return m.saveSite(r, 0)
	}
	return nil
}

// saveSite makes r durable, unless it differs from the saved record only by at most slack in CurrentAt.
func (m *Manager) saveSite(r statefile.SiteRecord, slack time.Duration) error {
	if old := m.savedSite; old != nil && r.CurrentAt.Sub(old.CurrentAt).Abs() <= slack {
		rest := r
		if rest.CurrentAt = old.CurrentAt; reflect.DeepEqual(rest, *old) {
			return nil
		}
	}
	m.savedSite = nil // After a failure the file may hold either record.
	switch err := m.saved.WriteSite(r); {
	case errors.Is(err, vfs.ErrNoSpace):
		return errSiteNotSaved.Wrap(err).WithRemedy("the disk of %s is full: free some space on it", m.o.Address)
	case err != nil:
		return errSiteNotSaved.Wrap(err).WithRemedy("make the data directory of %s writable", m.o.Address)
	}
	m.savedSite = &r
	return nil
}

// withSite returns the record of a node that knows of a generation.
func (m *Manager) withSite(r statefile.SiteRecord, site epoch.Site) statefile.SiteRecord {
	if r.Site = site; r.Standby && site.Elsewhere {
		r.Replaced = nil
	} else if r.Standby {
		r.Replaced = m.o.Sites.Other
	}
	return r
}

// takeSite makes a generation current, unless a later one is known. m.mu is held.
func (m *Manager) takeSite(site epoch.Site) {
	was := m.st.site.Site
	if site == was || site.Generation < was.Generation {
		return
	}
	m.st.site = m.withSite(m.st.site, site)
	m.publish()
	m.siteNews.Send()
	if site.Generation > was.Generation {
		m.st.siteChangedAt = time.Now()
		m.slog.Info("a new generation begins", "generation", site.Generation, "at_this_site", !site.Elsewhere)
		if m.elector != nil {
			m.elector.GenerationChanged(m.self())
		}
	}
	for _, r := range m.remotes {
		r.due.Send()
	}
}

// decideSite saves a decision of this node before any other node can learn of it.
func (m *Manager) decideSite(site epoch.Site) error {
	if err := m.saveSite(m.withSite(m.State().site, site), 0); err != nil {
		return err
	}
	m.update(func(*State) { m.takeSite(site) })
	return m.reviewSite()
}

// handleSite carries out a siteCall.
func (m *Manager) handleSite(c siteCall) error {
	site := m.State().site.Site
	switch asked := c.note; {
	case c.seize && site.Elsewhere:
		return m.decideSite(site.Moved(m.lin, false))
	case c.seize: // The other site may truncate its log for the unused generation, but must not for a forced one.
		return m.decideSite(site.Moved(m.lin, true).Moved(m.lin, false))
	case c.join && site.Elsewhere:
		site.Joined = true
		return m.decideSite(site)
	case m.hold != nil && !site.Elsewhere && asked.SwitchEpoch == m.lin.Epochs.Last().ID && asked.SwitchEnd == m.log.End():
		return m.decideSite(site.Moved(m.lin, true))
	}
	return m.reviewSite()
}

// reviewSite acts on what the node has learned. It ends the role also if the record cannot be saved.
func (m *Manager) reviewSite() error {
	m.noteUnlistedSlave()
	site := m.State().site
	// An earlier copy of the folder has not asked, and cannot know whether the standby has used the generation.
	if site.Standby && site.Asked == site.Generation && site.Unused(m.lin) && !m.promoting.Load() {
		m.slog.Warn("a switch to this standby was interrupted, so the nodes serve again")
		return m.decideSite(site.Moved(m.lin, true))
	}
	source, role := m.remoteMaster(), siteRole{site.Generation, site.Copies(m.lin.Epochs, site.Standby)}
	err := cmp.Or(m.saveSite(site, saveAgeEvery), m.endOutdatedRole(site.Site, source))
	switch {
	case m.writable:
	case role != m.siteRole:
		m.stopTask(errSiteChanged)
		m.dropFollowers(errSiteChanged)
		m.update(func(s *State) { s.Master, s.Upstream.Address = "", "" })
	case role.copies && source.addr != "" && source != m.source:
		m.stopTask(errMasterChanged)
	}
	m.siteRole, m.source = role, cmp.Or(source, m.source)
	return err
}

// endOutdatedRole stops a master of an earlier generation, and one on a copy of a machine. A master without ha.failover
// keeps its role during a planned switch, because no node would elect it again if the standby gave the generation back.
func (m *Manager) endOutdatedRole(site epoch.Site, source master) (err error) {
	outdated := site.Elsewhere || m.writable && site.Outdates(m.lin.Epochs)
	replaced := site.Elsewhere && (m.o.Sites.Standby || !site.Joined || source.addr != "")
	switch {
	case m.writable && !outdated && m.isRefusedByOtherSite():
		err = m.stopWrites(epoch.ReasonSameNode, "stop this process if it runs on a copy of a machine")
	case !m.lin.Role.Master() || !outdated:
		return nil
	case m.o.Failover || replaced:
		err = m.stepDown(epoch.SteppedDown(m.lin), errSiteChanged)
	case m.writable:
		err = m.stopWrites(errSiteChanged.Reason, errSiteChanged.Remedy)
	default:
		return nil
	}
	if err == nil {
		m.stopTask(errSiteChanged)
	}
	return err
}

// followOtherSite is followOnce for a node of the site that does not serve.
func (m *Manager) followOtherSite(ctx context.Context) error {
	if !m.o.Sites.declared() { // It may be that no node calls this one when the generation comes back.
		m.set.Poll(ctx)
		m.askSource(ctx, m.set)
	}
	st, source := m.State(), m.remoteMaster()
	switch {
	case st.site.Drill:
		return errDrill.WithRemedy("rehearse the promotion with `tandemctl promote %s --force`", m.o.Address)
	case !m.o.Sites.declared():
		return refusalOf(epoch.ReasonFenced, remedyUnknownStandby)
	case !st.site.Copies(st.Lineage.Epochs, st.site.Standby):
		return refusalOf(epoch.ReasonFenced, fencedRemedy(m.o.Address, st.site.Standby))
	case source.addr == "" || st.Role.Master():
		return ErrNoUpstream.WithRemedy("%s", m.silentSiteRemedy())
	}
	m.showLink(func(*Upstream) {}, source.addr)
	return m.follow(ctx, source.addr, purpose{master: true})
}
