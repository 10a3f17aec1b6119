package cli

import (
	"net"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
)

// An operator changes the nodes, the standby, the witness or the failover setting of a broker group by restarting one
// node after the other. In between, the group has problems that only the next restart ends, so `status --wait` does not
// wait for their end. Without a recent restart, the same problems are a lasting mistake, and the command keeps waiting.

const (
	// recentRestart is how long before the beginning of a wait a restart counts as a step of such a change.
	recentRestart = 2 * time.Minute
	configDiffers = "CONFIG_DIFFERS"
	notListed     = "NOT_LISTED"
	rolloutAdvice = "All running nodes are in sync, but their settings differ. Restart the next node with the new " +
		"settings, the master last.\n"
	standbyAdvice = "The standby is ignored, and you can restart the next node.\n"
)

// endsWait reports whether `status --wait` ends in spite of problems, and then says why.
func (a *app) endsWait(awaitsRestart func(ignoreStandby bool) bool) bool {
	switch {
	case a.repeats && awaitsRestart(false):
		sayf(a.errOut, rolloutAdvice)
	case a.ignoreStandby && awaitsRestart(true):
		sayf(a.errOut, standbyAdvice)
	default:
		return false
	}
	return true
}

// rollout is a broker group whose nodes may have different settings.
type rollout struct {
	// since is the time from which a restart is recent.
	since   time.Time
	running []*client.NodeStatus
	// configSyncs counts the config sync nodes that have responded.
	configSyncs   int
	ignoreStandby bool
}

func (r rollout) master() *client.NodeStatus {
	if i := slices.IndexFunc(r.running, diagnosis.Writable); i >= 0 {
		return r.running[i]
	}
	return nil
}

// removed returns the nodes that the master lists, and that a node with a later start has dropped from its list.
func (r rollout) removed() []string {
	master := r.master()
	for _, s := range r.running {
		kept := s.GetPeers()
		dropped := slices.DeleteFunc(slices.Clone(master.GetPeers()),
			func(addr string) bool { return slices.Contains(kept, addr) })
		shortened := len(kept) > 0 && len(dropped) > 0 && len(kept)+len(dropped) == len(master.GetPeers())
		if shortened && s.GetStartedAt().AsTime().After(master.GetStartedAt().AsTime()) {
			return dropped
		}
	}
	return nil
}

// dropsStandby reports whether the master has a standby, and a node with a later start has none.
func (r rollout) dropsStandby() bool {
	master := r.master()
	return len(master.GetSite().GetOtherSite()) > 0 && slices.ContainsFunc(r.running, func(s *client.NodeStatus) bool {
		return s.GetSite() == nil && s.GetStartedAt().AsTime().After(master.GetStartedAt().AsTime())
	})
}

// addsNode reports whether a slave that the master does not list is already listed by another node.
func (r rollout) addsNode() bool {
	return slices.ContainsFunc(r.running, func(added *client.NodeStatus) bool {
		return added.GetReason() == notListed && !diagnosis.Writable(added) &&
			slices.ContainsFunc(r.running, func(s *client.NodeStatus) bool {
				return s.GetReason() != notListed && slices.Equal(s.GetPeers(), added.GetPeers())
			})
	})
}

// awaitsRestart reports whether the settings differ, and all nodes that stay are in sync with a master.
func (r rollout) awaitsRestart() bool {
	master := r.master()
	differs := func(s *client.NodeStatus) bool {
		f, ofMaster := s.GetFailover(), master.GetFailover()
		return f.GetGroupReason() == configDiffers || f.GetObstacle() == configDiffers ||
			f != nil && f.GetWitness().GetAddress() != ofMaster.GetWitness().GetAddress()
	}
	lags := func(s *client.NodeStatus) bool {
		return s != master && (!s.GetWhole() || s.GetConfigSync().GetBehind() ||
			s.GetUpstream().GetState() != storagev1.LinkState_LINK_STATE_IN_SYNC)
	}
	linkFails := func(l *storagev1.SlaveStatus) bool {
		return l.GetReason() != "" &&
			slices.ContainsFunc(r.running, func(s *client.NodeStatus) bool { return s.GetNodeId() == l.GetNodeId() })
	}
	removed := len(r.removed())
	isChanging := removed > 0 || r.addsNode() || r.dropsStandby() || slices.ContainsFunc(r.running, differs)
	return master != nil && isChanging &&
		len(r.running)+removed >= int(master.GetGroupSize()) && !master.GetFailover().GetWitness().GetAlone() &&
		!slices.ContainsFunc(r.running, lags) && !slices.ContainsFunc(master.GetSlaves(), linkFails)
}

// isAboutIgnoredStandby reports whether a finding says only that a passive standby is away or behind.
func (r rollout) isAboutIgnoredStandby(code, address string) bool {
	master := r.master()
	if !r.ignoreStandby || master.GetSite().GetStandby() {
		return false
	}
	sharesHost := func(other string) bool {
		host, _, _ := net.SplitHostPort(address) // A finding without an address matches nothing.
		return host != "" && strings.HasPrefix(other, net.JoinHostPort(host, ""))
	}
	return slices.ContainsFunc(master.GetSite().GetOtherSite(), func(standby *storagev1.RemoteNode) bool {
		switch code {
		case "STANDBY_MISSING", "STANDBY_LATE", "STANDBY_IN_DRILL", "STANDBY_NOT_FOLLOWING":
			return true
		case "STORAGE_UNREACHABLE":
			return address == standby.GetAddress()
		case "CONFIG_SYNC_UNREACHABLE", "PROXY_DOWN":
			return sharesHost(standby.GetAddress()) && !slices.ContainsFunc(master.GetPeers(), sharesHost)
		}
		return false
	})
}

// explains reports whether a finding is ignored, or follows from the restarts that are still to come.
func (r rollout) explains(code, address string) bool {
	if r.isAboutIgnoredStandby(code, address) {
		return true
	}
	restarted := func(s *client.NodeStatus) bool { return s.GetStartedAt().AsTime().After(r.since) }
	if !slices.ContainsFunc(r.running, restarted) || !r.awaitsRestart() {
		return false
	}
	removed := r.removed()
	switch code {
	case configDiffers, "NOT_AGREED", "NO_QUORUM", "WITNESS_NEW":
		return true
	case notListed:
		return r.addsNode()
	case "STANDBY_MISSING":
		return r.dropsStandby()
	case "STORAGE_UNREACHABLE":
		return slices.Contains(removed, address)
	case "CONFIG_SYNC_UNREACHABLE":
		return len(removed) > 0 && r.configSyncs >= len(r.running)
	}
	return len(removed) > 0 && code != "" && // The master still shows its link to the removed node.
		slices.ContainsFunc(r.master().GetSlaves(), func(l *storagev1.SlaveStatus) bool { return l.GetReason() == code })
}

// clusterAwaitsRestart reports whether only further restarts can end the problems of a cluster.
func clusterAwaitsRestart(s *adminv1.ClusterStatus, waitBegan time.Time, ignoreStandby bool) bool {
	since := waitBegan.Add(-recentRestart)
	proxyRestarted := slices.ContainsFunc(s.GetProxies(), func(p *adminv1.ProxyStatus) bool {
		return p.GetReport().GetStartedAt().AsTime().After(since)
	})
	groups := map[string]rollout{}
	for _, b := range s.GetBrokers() {
		r := rollout{since: since, ignoreStandby: ignoreStandby}
		for _, n := range b.GetStorages() {
			if n.GetFailure() == nil {
				r.running = append(r.running, n.GetReport())
			}
		}
		for _, n := range b.GetConfigSyncs() {
			if n.GetFailure() == nil {
				r.configSyncs++
			}
		}
		groups[b.GetName()] = r
	}
	for _, problem := range s.GetFindings() {
		for _, f := range append([]*adminv1.ClusterFinding{problem}, problem.GetDetails()...) {
			if proxyRestarted && f.GetCode() == "PROXY_ROUTES_DIFFER" { // A broker group is being added or removed.
				continue
			}
			at, explained := f.GetSubject(), f.GetNotice()
			for name, r := range groups {
				concerned := name == at.GetBroker() || f.GetCode() == "PROXY_DOWN" // A proxy has no broker group.
				explained = explained || concerned && r.explains(f.GetCode(), at.GetAddress())
			}
			if !explained {
				return false
			}
		}
	}
	return s.GetOmittedFindings() == 0
}

// groupAwaitsRestart is clusterAwaitsRestart for the storages of one broker group.
func groupAwaitsRestart(s *admin.Status, storages []diagnosis.Storage, waitBegan time.Time, ignoreStandby bool) bool {
	r := rollout{since: waitBegan.Add(-recentRestart), ignoreStandby: ignoreStandby}
	for _, n := range storages {
		if n.Err == nil && !diagnosis.WitnessOnly(n.Status) {
			r.running = append(r.running, n.Status)
		}
	}
	for _, problem := range s.Problems {
		for _, f := range append([]admin.Problem{problem}, s.FindingsOf(problem)...) {
			if !f.Notice && !r.explains(f.Code, f.Address) {
				return false
			}
		}
	}
	return !s.Healthy()
}
