package mastership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/statefile"
)

// maxStandbyLag is the age from which a master reports the copy at the other site as late.
const maxStandbyLag = 30 * time.Second

const (
	reasonTwoMasters     = "TWO_MASTERS"
	reasonKeyMissing     = "STANDBY_KEY_MISSING"
	reasonArchiveDiffers = "STANDBY_ARCHIVE_DIFFERS"
	reasonCannotSave     = "STANDBY_CANNOT_SAVE"
	reasonLostData       = "STANDBY_LOST_DATA"

	remedyCannotSave     = "free some space on its disk if that is full, or else make its data directory writable"
	remedyKeyMissing     = "name the standby in its configuration as on the other machines"
	remedyArchiveDiffers = "give the standby and the nodes the same archive.url"
	remedyUnknownStandby = "a standby has taken over, which this node's configuration does not name. Name it if this " +
		"is one of the broker group's nodes. Any other slave copies again when the nodes have a master"
)

// RemoteStatus is a node of the other site, as Status shows it.
type RemoteStatus struct {
	Address          string
	Responds, Master bool
	// Only a master sets the following. Lag is the time since the node last had all that the master had.
	LagBytes       int64
	Lag            time.Duration
	Reason, Remedy string
}

// Site returns what the node knows of the two sites of its group.
func (s State) Site() statefile.SiteRecord { return s.site }

// RemoteStatuses describes the nodes of the other site. A replaced node that is no longer configured is left out,
// unless it is a second master.
func (c *SiteController) RemoteStatuses() (all []RemoteStatus) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.remotes {
		out := RemoteStatus{Address: r.address, Responds: r.responds(), Master: r.responds() && r.state.WritableMaster}
		if c.state.isCurrentMaster {
			out.LagBytes = max(0, c.log.End()-r.state.End)
			out.Lag = min(time.Since(r.lag.caughtUpAt), time.Since(c.state.writableSince))
			out.Reason, out.Remedy = c.diagnoseRemote(r, out.Lag)
		}
		if c.isConfiguredRemote(r.address) || out.Reason == reasonTwoMasters {
			all = append(all, out)
		}
	}
	return all
}

// diagnoseRemote returns what a master finds wrong with a node of the other site. c.mu is held.
func (c *SiteController) diagnoseRemote(r *remoteNode, lag time.Duration) (reason, remedy string) {
	h, own := r.state, c.state.Lineage.Epochs
	switch {
	case errdefs.ReasonOf(r.lastCallErr) == errDrill.Reason:
		return errDrill.Reason, remedyEndDrill
	case errdefs.ReasonOf(r.lastCallErr) == epoch.ReasonCannotSave:
		return reasonCannotSave, remedyCannotSave
	case !r.responds():
		return "STANDBY_MISSING", "let this master reach it, and then start it if it is down (" +
			summarizeError(cmp.Or(r.lastCallErr, error(ErrSilent))) + ")"
	case epoch.AreLogsUnrelated(own, c.log.End(), h.Epochs, h.End):
		return epoch.ReasonUnrelated, "it has another log than this master, as after a restore. Check that DNS " +
			"leads to the right machine. If you no longer need that log, stop the node, empty its data directory, " +
			"and start it"
	case h.WritableMaster && h.UnlistedMasterAddr == "":
		return reasonTwoMasters, "both sites take sends: stop the site whose messages you can do without"
	case h.Site.CopyObstacle == epoch.ReasonFenced:
		return epoch.ReasonFenced, fencedRemedy(r.address, !c.opts.Sites.IsStandby)
	case h.Site.CopyObstacle == epoch.ReasonCannotSave:
		return reasonCannotSave, remedyCannotSave
	case h.Site.CopyObstacle != "" || h.Epochs.Last().Key() != own.Last().Key():
		return "STANDBY_NOT_FOLLOWING", fmt.Sprintf("`tandemctl status --addr %s` says more (%s)",
			r.address, cmp.Or(h.Site.CopyObstacle, "it is in another epoch"))
	case lag > maxStandbyLag:
		return "STANDBY_LATE", "wait if it is new. Otherwise look at its disk, and at the bandwidth between the sites"
	case h.Site.Address == "":
		return reasonKeyMissing, remedyKeyMissing
	case c.opts.Sites.HasArchive && !h.Site.HasArchive:
		return reasonArchiveDiffers, remedyArchiveDiffers
	}
	return "", ""
}

// fencedRemedy is about the fenced node at an address.
func fencedRemedy(address string, standby bool) string {
	if standby {
		return "the nodes have taken over by force. `tandemctl standby rejoin " + address + "` makes the standby " +
			"copy them, and moves the messages that only the standby has to rollback/"
	}
	return "the standby has taken over by force. `tandemctl standby rejoin " + address + "` makes the nodes copy it, " +
		"and moves the messages that only the nodes have to rollback/. " +
		"Only if the standby is stopped for good: `tandemctl standby unfence " + address + "`"
}

// standbyHasLostData reports whether the standby has the generation, and responds with an empty log or with one from
// before the generation that this node has copied from it.
func (c *SiteController) standbyHasLostData() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	site := c.state.site
	return site.Elsewhere && !site.Standby && slices.ContainsFunc(c.remotes, func(r *remoteNode) bool {
		isOlder := site.IsNewerThanLog(r.state.Epochs) && !site.IsNewerThanLog(c.state.Lineage.Epochs)
		return c.isConfiguredRemote(r.address) && r.lastCallErr == nil && r.responds() &&
			(len(r.state.Epochs) == 0 || isOlder)
	})
}

// silentSiteRemedy is for a node that finds no master at the site that has the generation.
func (c *SiteController) silentSiteRemedy() string {
	if !c.opts.Sites.hasStandby() {
		return remedyUnknownStandby
	}
	command := "standby unfence " + c.opts.OwnAddress
	if c.standbyHasLostData() {
		return fmt.Sprintf("the standby %s responds, but it has lost its data. Unless you can bring its data directory "+
			"back, let the nodes serve with their copy: `tandemctl %s`", c.opts.Sites.Remotes[0], command)
	}
	if c.opts.Sites.IsStandby {
		command = "promote " + c.opts.OwnAddress + " --force"
	}
	return fmt.Sprintf("the other site (%s) may still take sends: run `tandemctl status` there, and repair the network. "+
		"Only if you know that it is down and stays down: `tandemctl %s`",
		strings.Join(c.opts.Sites.Remotes, ", "), command)
}

// registerGauges makes the gauges about the other site.
func (c *SiteController) registerGauges(set *instrument.Set) {
	set.Gauge("storage.role.second_master", "{master}", "1 while this master knows of a second one, else 0.",
		func() int64 {
			st, isMaster := c.node.State(), func(r RemoteStatus) bool { return r.Reason == reasonTwoMasters }
			return instrument.OneIf(st.isCurrentMaster && st.divergentMaster.address != "" || slices.ContainsFunc(c.RemoteStatuses(), isMaster))
		})
	if !c.opts.Sites.hasStandby() {
		return
	}
	set.Gauge("storage.standby.usable", "{site}", "0 while this master finds a fault at the other site, else 1.",
		func() int64 {
			return instrument.OneIf(!slices.ContainsFunc(c.RemoteStatuses(), func(r RemoteStatus) bool { return r.Reason != "" }))
		})
	set.Gauge("storage.standby.lag", "s", "Time since the other site last had all that this master had.",
		func() (most int64) {
			for _, r := range c.RemoteStatuses() {
				most = max(most, int64(r.Lag.Seconds()))
			}
			return most
		})
}
