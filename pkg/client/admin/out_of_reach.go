package admin

import "slices"

const outOfReachRemedy = "If the nodes run in containers or behind a port mapping, run this command in their " +
	"network, or add to --addr the addresses at which this machine reaches them. Otherwise start the nodes."

// outOfReach reports whether the silence of a whole broker group says nothing about its nodes: this machine cannot
// resolve their names, or a proxy reaches the master. A refused connection shows that a node does not run. A proxy
// belongs in the nodes' network, so the silence counts if a proxy has asked.
func (s *Status) outOfReach(b *BrokerStatus) bool {
	reaching, _ := s.proxiesOf(b)
	conclusive := func(v StorageStatus) bool {
		failure := callFailureOf(v.Err)
		return failure != nameUnresolved && (failure != nodeSilent || len(reaching) == 0)
	}
	return !s.withinProxy && len(b.Storages) > 0 && !slices.ContainsFunc(b.Storages, conclusive) &&
		!slices.ContainsFunc(b.ConfigSyncs, responded)
}

// observer names who has asked the nodes.
func (s *Status) observer() string {
	if s.withinProxy {
		return "the proxy"
	}
	return "this machine"
}

// groupsOutOfReach returns the names of the broker groups of an outage if all of them are out of reach, or else nil.
func (s *Status) groupsOutOfReach(c *cause) (names []string) {
	for _, b := range c.brokers {
		if len(c.outages) == 0 || !s.outOfReach(b) {
			return nil
		}
		names = append(names, b.Name)
	}
	return names
}
