package classic

import (
	"cmp"
	"slices"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// A client that moves to another proxy keeps its old connection, so several connections have its client id. So do two
// processes that were given one id by mistake. This file tells the two cases apart by their heartbeats.

type connectionHeartbeats = configsyncv1.PullerHeartbeats

// isLaterRequest compares two request numbers of a process, whose counter wraps around.
func isLaterRequest(request, than int32) bool { return request-than > 0 }

// compareHeartbeats orders the connections of one process by their last heartbeats.
func compareHeartbeats(a, b *connectionHeartbeats) int {
	return cmp.Or(cmp.Compare(a.GetVersion(), b.GetVersion()), int(a.GetLastRequest()-b.GetLastRequest()))
}

// sameProcess reports whether two connections with one client id can belong to one process. A process has one
// connection to an address, and once it has shown a version, it never shows a lower one again.
func sameProcess(a, b *connectionHeartbeats) bool {
	if a == nil || b == nil {
		return false
	}
	if a.GetVersion() == b.GetVersion() {
		return a.GetVersion() != 0 || a.GetProxy() != b.GetProxy()
	}
	if a.GetVersion() > b.GetVersion() {
		a, b = b, a
	}
	return a.GetProxy() != b.GetProxy() && !a.GetOutdated() && isLaterRequest(b.GetFirstRequest(), a.GetLastRequest())
}

// hasReconnected reports whether a process has left one connection for another.
func hasReconnected(from, to *configsyncv1.Puller) bool {
	a, b := from.GetHeartbeats(), to.GetHeartbeats()
	return sameProcess(a, b) && compareHeartbeats(a, b) < 0
}

// consumerProcesses returns the newest connection of each process in a group, sorted. Unlike consumersByID, it has each
// of the processes that share a client id.
func (g *group) consumerProcesses() (list []*configsyncv1.Puller) {
	connections := map[string][]*configsyncv1.Puller{}
	for _, report := range g.proxyReports {
		for _, p := range report.GetPullers() {
			if !p.GetElsewhere() {
				connections[p.GetClientId()] = append(connections[p.GetClientId()], p)
			}
		}
	}
	for id, p := range g.consumersByID() {
		if len(connections[id]) == 0 {
			list = append(list, p)
		}
		list = append(list, newestPerProcess(connections[id])...)
	}
	slices.SortFunc(list, func(a, b *configsyncv1.Puller) int {
		return cmp.Or(cmp.Compare(a.GetClientId(), b.GetClientId()), cmp.Compare(a.GetAddress(), b.GetAddress()))
	})
	return list
}

// isDuplicateClientID reports whether several processes are known to have a client id. A connection without a heartbeat
// may then belong to any of them.
func (g *group) isDuplicateClientID(id string) bool {
	var connections []*configsyncv1.Puller
	for _, report := range g.proxyReports {
		for _, p := range report.GetPullers() {
			if p.GetClientId() == id && !p.GetElsewhere() {
				connections = append(connections, p)
			}
		}
	}
	return len(newestPerProcess(connections)) > 1
}

// newestPerProcess returns the newest connection of each process among connections with one client id.
func newestPerProcess(connections []*configsyncv1.Puller) (newest []*configsyncv1.Puller) {
	slices.SortFunc(connections, func(a, b *configsyncv1.Puller) int {
		return cmp.Or(compareHeartbeats(b.GetHeartbeats(), a.GetHeartbeats()), cmp.Compare(a.GetAddress(), b.GetAddress()))
	})
	for _, p := range connections {
		isSame := func(other *configsyncv1.Puller) bool { return sameProcess(p.GetHeartbeats(), other.GetHeartbeats()) }
		if !slices.ContainsFunc(newest, isSame) {
			newest = append(newest, p)
		}
	}
	return newest
}
