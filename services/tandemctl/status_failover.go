package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
)

// reasonNoMaster is the group's reason while no master serves and nothing keeps it from electing one.
const reasonNoMaster = "NO_MASTER"

// writable reports whether the node is a master that accepts writes.
func writable(s *client.NodeStatus) bool {
	return s.GetOpen() && s.GetRole() != storagev1.Role_ROLE_SLAVE
}

// lastEpoch is the number of the newest epoch in the node's log.
func lastEpoch(s *client.NodeStatus) int64 {
	if e := s.GetEpochs(); len(e) > 0 {
		return e[len(e)-1].GetEpoch()
	}
	return 0
}

// missesMaster reports whether a slave has no link to a master, or a longer silence than that between heartbeats.
func missesMaster(s *client.NodeStatus) bool {
	f, link := s.GetFailover(), s.GetUpstream().GetState()
	linked := link == storagev1.LinkState_LINK_STATE_IN_SYNC || link == storagev1.LinkState_LINK_STATE_CATCHING_UP
	silent := f.GetSilence().AsDuration() > f.GetTimeout().AsDuration()/4
	return s.GetRole() == storagev1.Role_ROLE_SLAVE && (silent || !linked)
}

// failoverText is the column FAILOVER: whether a slave could take over, or whether a master could be replaced.
func failoverText(s *client.NodeStatus) string {
	switch f := s.GetFailover(); {
	case f == nil:
		return "off"
	case f.GetCandidateEpoch() > 0:
		return "candidate for epoch " + itoa(f.GetCandidateEpoch())
	case f.GetObstacle() != "":
		return f.GetObstacle()
	case missesMaster(s):
		silence := f.GetSilence().AsDuration().Round(100 * time.Millisecond)
		return "waiting " + shortDuration(silence) + "/" + shortDuration(f.GetTimeout().AsDuration())
	case s.GetRole() != storagev1.Role_ROLE_SLAVE && !f.GetGroupReady():
		return f.GetGroupReason()
	}
	return "ready"
}

// obstacle says why a slave could not take over, unless the group's line says the same or its config wants it so.
func (p page) obstacle(f *storagev1.FailoverStatus) {
	if o := f.GetObstacle(); o != "" && o != f.GetGroupReason() && o != "PRIORITY_0" {
		p.reason("cannot take over: "+o, f.GetObstacleRemedy())
	}
}

// groupReason is why, in one node's view, the group would not survive the loss of its master; "" also without failover.
func groupReason(s *client.NodeStatus) string {
	if s.GetFailover().GetGroupReady() && missesMaster(s) { // the node itself says so only after some heartbeats
		return reasonNoMaster
	}
	return s.GetFailover().GetGroupReason()
}

// bestInformed returns, for each group among the nodes that answered, the status that speaks for it.
func bestInformed(all []storageNode) (groups []*client.NodeStatus) {
	for _, v := range all {
		if v.err != nil || v.status == nil {
			continue
		}
		i := slices.IndexFunc(groups, func(s *client.NodeStatus) bool {
			return s.GetCluster() == v.status.GetCluster() && s.GetBrokerName() == v.status.GetBrokerName()
		})
		switch {
		case i < 0:
			groups = append(groups, v.status)
		case knowsMore(v.status, groups[i]):
			groups[i] = v.status
		}
	}
	return groups
}

// knowsMore prefers the newest epoch, its master, and then a node that reaches a quorum to one that may be cut off.
func knowsMore(a, b *client.NodeStatus) bool {
	if on := a.GetFailover() != nil; on != (b.GetFailover() != nil) {
		return on
	}
	rank := func(s *client.NodeStatus) int {
		return slices.Index([]bool{writable(s), groupReason(s) == "", groupReason(s) == reasonNoMaster, true}, true)
	}
	return cmp.Or(cmp.Compare(lastEpoch(a), lastEpoch(b)), cmp.Compare(rank(b), rank(a))) > 0
}

// unprotected reports whether a group with failover would not survive the loss of its master now.
func unprotected(all []storageNode) bool {
	return slices.ContainsFunc(bestInformed(all), func(s *client.NodeStatus) bool { return groupReason(s) != "" })
}

// failover says of each group whether it would survive the loss of its master now, and if not, why.
func (p page) failover(all []storageNode) {
	groups := bestInformed(all)
	for _, s := range groups {
		label := "\nfailover:"
		if len(groups) > 1 {
			label = fmt.Sprintf("\nfailover of %s (cluster %s):", s.GetBrokerName(), s.GetCluster())
		}
		switch f, reason := s.GetFailover(), groupReason(s); {
		case f == nil:
			say(p.w, label, "off; no node takes over by itself if the master is lost (ha.failover)")
		case reason == "":
			say(p.w, label, "ready; the group would survive the loss of its master")
		case reason == reasonNoMaster:
			sayf(p.w, "%s no master serves; the group elects one by itself after %s of silence\n", label,
				shortDuration(f.GetTimeout().AsDuration()))
		case writable(s) || s.GetRole() == storagev1.Role_ROLE_SLAVE && !missesMaster(s):
			say(p.w, label, "not ready; the group would not survive the loss of its master")
			p.reason(reason, f.GetGroupRemedy())
		default:
			say(p.w, label, "not ready; no master serves, and the group cannot elect one")
			p.reason(reason, f.GetGroupRemedy())
		}
		p.groupConfigSync(s, all)
	}
}
