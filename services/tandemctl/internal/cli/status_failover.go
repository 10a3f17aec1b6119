package cli

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/services/tandemctl/internal/diagnosis"
	"github.com/tandemlog/tandem/services/tandemctl/internal/human"
)

// lastEpoch is the number of the newest epoch in the node's log.
func lastEpoch(s *client.NodeStatus) int64 {
	if e := s.GetEpochs(); len(e) > 0 {
		return e[len(e)-1].GetEpoch()
	}
	return 0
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
	case diagnosis.MissesMaster(s):
		silence := f.GetSilence().AsDuration().Round(100 * time.Millisecond)
		return "waiting " + human.Duration(silence) + "/" + human.Duration(f.GetTimeout().AsDuration())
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

// bestInformed returns, for each group among the nodes that answered, the status that speaks for it.
func bestInformed(all []diagnosis.Storage) (groups []*client.NodeStatus) {
	for _, v := range all {
		if v.Err != nil || v.Status == nil {
			continue
		}
		i := slices.IndexFunc(groups, func(s *client.NodeStatus) bool {
			return s.GetCluster() == v.Status.GetCluster() && s.GetBrokerName() == v.Status.GetBrokerName()
		})
		switch {
		case i < 0:
			groups = append(groups, v.Status)
		case knowsMore(v.Status, groups[i]):
			groups[i] = v.Status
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
		return slices.Index([]bool{diagnosis.Writable(s), diagnosis.GroupReason(s) == "", diagnosis.GroupReason(s) == diagnosis.ReasonNoMaster, true}, true)
	}
	return cmp.Or(cmp.Compare(lastEpoch(a), lastEpoch(b)), cmp.Compare(rank(b), rank(a))) > 0
}

// unprotected reports whether a group with failover would not survive the loss of its master now.
func unprotected(all []diagnosis.Storage) bool {
	return slices.ContainsFunc(bestInformed(all), func(s *client.NodeStatus) bool { return diagnosis.GroupReason(s) != "" })
}

// failover says of each group whether it would survive the loss of its master now, and if not, why.
func (p page) failover(all []diagnosis.Storage) {
	groups := bestInformed(all)
	for _, s := range groups {
		label := "\nfailover:"
		if len(groups) > 1 {
			label = fmt.Sprintf("\nfailover of %s (cluster %s):", s.GetBrokerName(), s.GetCluster())
		}
		switch f, reason := s.GetFailover(), diagnosis.GroupReason(s); {
		case f == nil:
			say(p.w, label, "off; no node takes over by itself if the master is lost (ha.failover)")
		case reason == "":
			say(p.w, label, "ready; the group would survive the loss of its master")
		case reason == diagnosis.ReasonNoMaster:
			sayf(p.w, "%s no master serves; the group elects one by itself after %s of silence\n", label,
				human.Duration(f.GetTimeout().AsDuration()))
		case diagnosis.Writable(s) || s.GetRole() == storagev1.Role_ROLE_SLAVE && !diagnosis.MissesMaster(s):
			say(p.w, label, "not ready; the group would not survive the loss of its master")
			p.reason(reason, f.GetGroupRemedy())
		default:
			say(p.w, label, "not ready; no master serves, and the group cannot elect one")
			p.reason(reason, f.GetGroupRemedy())
		}
		p.groupConfigSync(s, all)
	}
}
