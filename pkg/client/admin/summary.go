package admin

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
)

// headline says in a sentence what is wrong; "" if the cause has no better words than its first finding.
func (s *Status) headline(c *cause) string {
	first := c.findings[0]
	var places []string // of the findings that are like the first
	for _, f := range c.findings {
		if f.kind == first.kind {
			places = appendNew(places, f.Address)
		}
	}
	switch {
	case len(c.outages) > 0:
		names := []string{c.outages[0].name("The")}
		for _, o := range c.outages[1:] {
			names = append(names, o.name("the"))
		}
		if slices.ContainsFunc(c.outages, outage.refuses) {
			return joinAnd(names) + " did not accept the request for a status."
		}
		if c.allCopyTheirMaster() {
			return joinAnd(names) + isOrAre(names) + " running, but not reached at the listed address."
		}
		return joinAnd(names) + isOrAre(names) + " down."
	case first.kind == proxyDown && len(places) > 1:
		return "The proxies " + joinAnd(places) + " are down."
	case first.kind == proxyDown:
		return "The proxy " + first.Address + " is down."
	case first.kind == nodeDown:
		return "The ledger misses " + joinAnd(places) + "."
	case first.kind == diskFault:
		return fmt.Sprintf(diskFaults[first.Code], joinAnd(places))
	case first.kind == closedGroup:
		return "The broker group " + first.Broker + " is read-only."
	case first.kind == diskFilling:
		return "The disk of " + joinAnd(places) + " will be full within the hour."
	}
	return ""
}

func isOrAre(names []string) string {
	if len(names) > 1 {
		return " are"
	}
	return " is"
}

// effect is what a cause means for applications.
type effect struct {
	working   string   // what works without an exception, such as "Sends"; it may be empty
	sentences []string // what fails, and what is at risk
}

// text describes the effect. The clause, which may be empty, continues the sentence about what works.
func (e effect) text(clause string) string {
	if e.working == "" {
		return strings.Join(e.sentences, " ")
	}
	return strings.Join(append([]string{e.working + " work" + clause + "."}, e.sentences...), " ")
}

// effectOn says whether the applications are served that a cause concerns.
func (s *Status) effectOn(c *cause) effect {
	if len(c.outages) == 0 && c.findings[0].ofLedger() {
		if slices.ContainsFunc(s.Ledger, func(m diagnosis.Member) bool { return m.Status.GetLeader() != "" }) {
			return effect{working: "Appends to the ledger"}
		}
		return effect{sentences: []string{"Appends to the ledger fail, because it has no leader."}}
	}
	brokers := c.brokers
	for i := 0; len(c.brokers) == 0 && i < len(s.Brokers); i++ {
		brokers = append(brokers, &s.Brokers[i])
	}
	var working string
	var sentences []string
	failing := 0
	for _, b := range brokers {
		if why := s.whySendsFail(b); why != "" {
			failing++
			if len(s.Brokers) > 1 {
				why = "to " + b.Name + " " + why
			}
			sentences = append(sentences, "Sends "+why+".")
		}
	}
	switch cutOff := s.proxiesWithoutMaster(brokers); {
	case failing == 0 && len(cutOff) == 0 && s.proxyRefusesSends():
		sentences = append(sentences, "Some sends are refused for overload.")
	case failing == 0 && len(cutOff) == 0:
		working = "Sends"
	case failing == 0:
		sentences = append(sentences, "Sends work, except through "+joinAnd(cutOff)+", where the master is not reached.")
	case slices.ContainsFunc(s.Brokers, func(b BrokerStatus) bool { return s.whySendsFail(&b) == "" }):
		sentences = append(sentences, "The other broker groups take sends.")
	}
	for _, b := range c.brokers {
		if s.whySendsFail(b) == "" {
			sentences = appendNew(appendNew(sentences, b.risk(c)), s.limits(b)...)
		}
	}
	return effect{working, sentences}
}

func (s *Status) proxyRefusesSends() bool {
	return slices.ContainsFunc(s.Proxies, func(p ProxyStatus) bool {
		return p.Up && slices.ContainsFunc(p.Report.GetLimits(), (*clusterv1.Limit).GetRefusesSends)
	})
}

// whySendsFail ends a sentence that begins with "Sends"; "" if they work. The findings must still be in s.Problems.
func (s *Status) whySendsFail(b *BrokerStatus) string {
	const noProxyReaches = "of RocketMQ's clients fail, because no proxy reaches the master"
	master := b.master()
	reach, miss := s.proxiesOf(b)
	spare, waits := diagnosis.SpareSlaves(master)
	switch {
	case len(b.Storages) == 0:
	case s.outOfReach(b) && len(reach) == 0 && len(miss) > 0:
		return noProxyReaches
	case s.outOfReach(b), master == nil && b.masterMayBeHidden(len(reach) > 0):
		return "may work, but " + s.observer() + " cannot ask the master"
	case master == nil && b.elects():
		return "fail until the broker group has elected a new master"
	case master == nil:
		return "fail, because the broker group has no master"
	case diskFaults[master.GetReason()] != "":
		return "fail"
	case spare < 0:
		return "fail, because too few slaves are in sync"
	case waits && spare < b.silentInSync():
		return "probably fail, because a slave that must confirm them does not answer"
	case slices.ContainsFunc(s.Problems, func(p Problem) bool { return p.kind == closedGroup && p.Broker == b.Name }):
		return "fail"
	case len(reach) == 0 && len(miss) > 0:
		return noProxyReaches
	case slices.ContainsFunc(s.Problems, func(p Problem) bool { return p.kind == proxyDown }) &&
		!slices.ContainsFunc(s.Proxies, func(p ProxyStatus) bool { return p.Up }):
		return "of RocketMQ's clients fail, because no proxy runs"
	}
	return ""
}

// silentInSync counts the slaves that do not answer, although the master has not noticed their absence yet.
func (b *BrokerStatus) silentInSync() int {
	silent, counted := 0, 0
	for _, v := range b.Storages {
		if v.Err != nil {
			silent++
		}
	}
	for _, l := range b.master().GetSlaves() {
		answers := func(v StorageStatus) bool { return v.Err == nil && v.Status.GetNodeId() == l.GetNodeId() }
		if l.GetInSync() && l.GetReason() == "" && !l.GetLegacy() && !slices.ContainsFunc(b.Storages, answers) {
			counted++
		}
	}
	return min(silent, counted)
}

// proxiesWithoutMaster returns the proxies that miss the master of one of the broker groups.
func (s *Status) proxiesWithoutMaster(brokers []*BrokerStatus) (all []string) {
	for _, b := range brokers {
		_, miss := s.proxiesOf(b)
		all = appendNew(all, miss...)
	}
	return all
}

// limits says what applications lack while sends work.
func (s *Status) limits(b *BrokerStatus) (sentences []string) {
	reason := b.master().GetConfigSync().GetReason()
	if len(b.ConfigSyncs) > 0 && b.Leader == "" || reason == "CONFIG_SYNC_DOWN" || reason == "CONFIG_SYNC_NOT_LEADING" {
		sentences = append(sentences, "Consumers wait or read from a slave, and topics cannot be changed.")
	}
	if l := b.leader(); l != nil && diskFaults[l.Status.GetReason()] != "" {
		sentences = append(sentences, "Consumer offsets are not saved, and topics cannot be created or changed.")
	}
	if b.lacksConfirmingConfigSyncs() {
		sentences = append(sentences, "Changes by operators, such as to topics and consumer groups, probably fail, "+
			"because too few config sync nodes answer to confirm them.")
	}
	if b.Witness.GetAlone() {
		sentences = append(sentences, "New messages have only one copy.")
	}
	return sentences
}

// lacksConfirmingConfigSyncs reports whether too few followers of the leading config sync node answer. With automatic
// failover, an operator's change needs as many copies as a send.
func (b *BrokerStatus) lacksConfirmingConfigSyncs() bool {
	master := b.master()
	if _, waits := diagnosis.SpareSlaves(master); !waits || master.GetFailover() == nil || b.Leader == "" {
		return false
	}
	followers, missing := 0, len(master.GetFailover().GetPeersWithoutConfigSync()) > 0
	for _, n := range b.ConfigSyncs {
		if n.Err != nil {
			missing = true
		} else if n.Addr != b.Leader && !b.isStandby(n.Status.GetNodeId()) {
			followers++
		}
	}
	return missing && followers < int(master.GetRequiredAcks())
}

// risk says which further failure would stop sends, if the cause has taken a node or the readiness for failover away.
func (b *BrokerStatus) risk(c *cause) string {
	master := b.master()
	lost := slices.ContainsFunc(c.outages, func(o outage) bool { return o.part != lostConfigSync })
	spare, waits := diagnosis.SpareSlaves(master)
	switch {
	case master == nil, len(c.outages) == 0 && c.findings[0].kind.sparesNodes():
	case lost && waits && spare == b.silentInSync():
		return "A second failure would stop them."
	case diagnosis.GroupReason(master) != "", lost && !b.hasFailover():
		return "A failure of the master would stop sends."
	}
	return ""
}

// proxiesOf returns the running proxies that reach the master of a broker group, and those that list it and do not.
func (s *Status) proxiesOf(b *BrokerStatus) (reach, miss []string) {
	for _, p := range s.Proxies {
		routes := p.Report.GetRoutes()
		i := slices.IndexFunc(routes, func(r *clusterv1.Route) bool {
			return b.Name == r.GetName() || r.GetUnnamed() && len(s.Brokers) == 1
		})
		switch {
		case i < 0 || !p.Up:
		case routes[i].GetHasMaster(), b.runsInMaster(p):
			reach = append(reach, p.Address)
		default:
			miss = append(miss, p.Address)
		}
	}
	return reach, miss
}

// runsInMaster reports whether a proxy is part of the master's process. Its report can be older than a failover.
func (b *BrokerStatus) runsInMaster(p ProxyStatus) bool {
	_, port, _ := net.SplitHostPort(shifted(b.Master, toProxy)) // without a master nothing matches
	return b.master().GetInBroker() && sameHost(hostOf(b.Master), hostOf(p.Address)) &&
		strings.HasSuffix(p.Address, ":"+port)
}

// master is the status of the storage that accepts writes; nil: none does.
func (b *BrokerStatus) master() *client.NodeStatus {
	if i := slices.IndexFunc(b.Storages, func(v StorageStatus) bool { return v.Addr == b.Master }); i >= 0 {
		return b.Storages[i].Status
	}
	return nil
}

func (b *BrokerStatus) hasFailover() bool {
	return slices.ContainsFunc(b.Storages, func(v StorageStatus) bool { return v.Status.GetFailover() != nil })
}

// elects reports whether nothing keeps a broker group without a master from electing one.
func (b *BrokerStatus) elects() bool {
	return slices.ContainsFunc(b.Storages, func(v StorageStatus) bool {
		return diagnosis.GroupReason(v.Status) == diagnosis.ReasonNoMaster
	})
}

// masterMayBeHidden reports whether a master may serve that this machine does not reach. proxied says that a proxy
// reaches one. A refused connection shows that the node does not run.
func (b *BrokerStatus) masterMayBeHidden(proxied bool) bool {
	unasked, follows, missed := false, false, false
	for _, v := range b.Storages {
		if v.Err == nil {
			linked := v.Follows != "" && !diagnosis.MissesMaster(v.Status)
			follows, missed = follows || linked, missed || !linked
			continue
		}
		failure := callFailureOf(v.Err)
		unasked = unasked || failure != portClosed
		proxied = proxied || failure == callerRejected
	}
	asked := !slices.ContainsFunc(b.Storages, func(v StorageStatus) bool { return v.Err != nil })
	return (unasked || asked) && !missed && (follows || proxied)
}

// masterRemedy says how a broker group gets a master.
func (b *BrokerStatus) masterRemedy() string {
	if remedy := b.passiveRemedy(); remedy != "" {
		return remedy
	}
	if !b.hasFailover() {
		return "start the master, or make a slave the master with `tandemctl promote NODE`"
	}
	for _, v := range b.Storages {
		if f := v.Status.GetFailover(); f != nil && !b.elects() {
			return cmp.Or(diagnosis.InOwnKeys(v.Status, f.GetGroupRemedy()), "start the nodes that are down")
		}
	}
	return "wait a few seconds: the broker group elects a master by itself"
}
