package admin

import (
	"slices"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
)

// maxAsked bounds the addresses that one discovery asks.
const maxAsked = 4096

// leads are the addresses that a discovery has asked, and the ones that its answers name and that are still open.
type leads struct {
	asked, open map[string]bool
}

func newLeads() *leads { return &leads{asked: map[string]bool{}, open: map[string]bool{}} }

// take reports whether an address is to be asked now.
func (l *leads) take(addr string) bool {
	if l.asked[addr] || len(l.asked) >= maxAsked {
		return false
	}
	l.asked[addr] = true
	delete(l.open, addr)
	return true
}

// note adds all addresses in the answer of the node at from.
func (l *leads) note(from string, said *clusterv1.DescribeResponse) {
	listed := map[string]bool{} // Most reports list the same addresses.
	for _, proxy := range said.GetProxies() {
		for _, r := range proxy.GetRoutes() {
			for _, addr := range slices.Concat(r.GetStorages(), r.GetConfigSyncs()) {
				listed[addr] = true
			}
		}
	}
	node := said.GetNode()
	named := append([]string{node.GetAddress(), node.GetBeside()}, node.GetPeers()...)
	for addr := range listed {
		if from != ownAddress {
			addr = seenFrom(from, addr)
		}
		named = append(named, addr)
	}
	for _, addr := range named {
		if addr != "" && !l.asked[addr] {
			l.open[addr] = true
		}
	}
}
