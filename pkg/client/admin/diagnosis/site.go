package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/human"
)

// ReasonTwoMasters is the code of several storages of one broker group that take sends.
const ReasonTwoMasters = "TWO_MASTERS"

// reasonKeyMissing is only a notice, as the key reaches the machines one after the other.
const reasonKeyMissing = "STANDBY_KEY_MISSING"

// reasonNotListed marks an entry that is no node of the other site, but a slave that the node has once had.
const reasonNotListed = "STANDBY_NOT_LISTED"

// remoteFaults says in words what a master's reasons mean for a node of the other site.
var remoteFaults = map[string]string{
	"STANDBY_MISSING":         "does not respond",
	"STANDBY_LATE":            "is late",
	"STANDBY_CANNOT_SAVE":     "cannot write to its disk, so it could not take over",
	"STANDBY_IN_DRILL":        "runs a drill and copies nothing",
	"STANDBY_ARCHIVE_DIFFERS": "has no archive",
	reasonKeyMissing:          "lacks the key that names the standby",
	ReasonTwoMasters:          "takes sends too",
}

// sites adds what is wrong with the other site, and advises the key to a group that does not know its standby.
func (f *findings) sites(s *client.NodeStatus) {
	site, noun, key := s.GetSite(), "the standby", "`ha.standby` of the storages and `standby` of config sync"
	if site.GetStandby() || len(site.GetReplaced()) > 0 {
		noun = "the remote node"
	}
	if s.GetInBroker() {
		key = "the key `standby`"
	}
	for _, r := range site.GetOtherSite() {
		if reason := r.GetReason(); reason != "" && reason != reasonNotListed {
			fault := cmp.Or(remoteFaults[reason], "does not copy this master")
			if reason == "STANDBY_LATE" {
				fault += fmt.Sprintf(" by %s (%s)", roundedUp(r.GetLag().AsDuration()), human.Size(r.GetLagBytes()))
			}
			f.add(reason, fmt.Sprintf("%s %s %s: %s", noun, r.GetAddress(), fault, reason), r.GetRemedy())
		}
	}
	for _, l := range s.GetSlaves() {
		confirmsNothing := l.GetState() == storagev1.LinkState_LINK_STATE_IN_SYNC && !l.GetInSync() && !l.GetLegacy()
		listed := len(s.GetPeers()) == 0 || slices.Contains(s.GetPeers(), l.GetAddress())
		if Writable(s) && site == nil && confirmsNothing && !listed {
			f.add(reasonKeyMissing, "the broker group does not list its slave "+l.GetAddress(),
				"if it is a standby, name it in "+key+" on all machines. Until then its loss raises no alert")
		}
	}
	if site.GetDrill() && Writable(s) {
		f.add("DRILL", "this is a drill, and the live broker group gets none of its messages",
			"to end it, stop the standby, empty its data directory, and start it without the drill")
	}
}

func roundedUp(d time.Duration) string { return human.Duration(d.Truncate(time.Second) + time.Second) }

// siteHindrances returns the reasons for which the other site could not take over from a master.
func siteHindrances(s *client.NodeStatus) (all []string) {
	for _, r := range s.GetSite().GetOtherSite() {
		if reason := r.GetReason(); reason != "" && reason != reasonKeyMissing && reason != reasonNotListed {
			all = append(all, reason)
		}
	}
	return all
}

// RivalMasters returns the addresses of the storages that take sends beside another master of the same log.
func RivalMasters(all []Storage) (addresses []string) {
	for _, v := range all {
		isRival := func(other Storage) bool {
			a, b := v.Status, other.Status
			sameProcess := a.GetNodeId() == b.GetNodeId() && proto.Equal(a.GetStartedAt(), b.GetStartedAt())
			return Writable(a) && Writable(b) && !sameProcess && a.GetLogId() == b.GetLogId() &&
				a.GetCluster() == b.GetCluster() && a.GetBrokerName() == b.GetBrokerName()
		}
		if slices.ContainsFunc(all, isRival) {
			addresses = append(addresses, v.Addr)
		}
	}
	return addresses
}

// copyAgeWarning says how much a site lacks that takes over without the other site's consent.
func copyAgeWarning(s *client.NodeStatus) []Warning {
	switch site := s.GetSite(); {
	case !site.GetPassive() && !site.GetUndeclared():
		return nil
	case site.GetFenced():
		return serious("COPY_AGE", "This node has copied nothing since the other site took over.")
	case site.GetCopyAge() == nil:
		return serious("COPY_AGE", "The age of this copy is unknown: it is not known to have caught up with the master.")
	default:
		return serious("COPY_AGE", "This copy is about "+roundedUp(site.GetCopyAge().AsDuration())+
			" old. It may lack what the other site has stored in that time.")
	}
}

// SiteWarnings returns what an operator should know before an action at a storage.
func SiteWarnings(s *client.NodeStatus, action storagev1.SiteAction) (all []Warning) {
	site := s.GetSite()
	switch {
	case !site.GetPassive():
		return nil
	case action == storagev1.SiteAction_SITE_ACTION_UNFENCE:
		return append(copyAgeWarning(s), serious("STANDBY_GIVEN_UP", "Messages, topics, offsets and accounts that only the "+
			"standby has are given up.\nIf it still runs out of reach, both sites will take sends.")...)
	case !site.GetCopies():
		all = serious("HISTORY_GIVEN_UP", "Messages that only this site has are moved out of its log; "+
			"`tandemctl rollback list` shows them.\n"+
			"Its topics, offsets and accounts are replaced by those of the other site.")
	}
	if action == storagev1.SiteAction_SITE_ACTION_SWITCH && site.GetStandby() {
		all = append(all, Warning{
			Code: ReasonOneCopy, Text: "The standby confirms sends alone, and no node takes over from it by itself.",
		})
	}
	return all
}
