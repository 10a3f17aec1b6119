package admin

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// listedSubscriptions is how many of a member's subscriptions a coordinator lists.
const listedSubscriptions = 32

// subscriptionsKnown reports whether the list of a member's subscriptions is complete.
func (m GroupMember) subscriptionsKnown() bool {
	return len(m.Subscriptions) > 0 && len(m.Subscriptions) < listedSubscriptions
}

// dividing returns the classic members that divide the queues among themselves: a broadcasting one reads them all.
func (e *examination) dividing() []GroupMember {
	broadcasting := map[string]bool{}
	for _, p := range e.parts {
		for _, puller := range p.Value.GetPullers() {
			broadcasting[puller.GetClientId()] = puller.GetBroadcasting()
		}
	}
	return slices.DeleteFunc(slices.Clone(e.Members), func(m GroupMember) bool {
		return m.Protocol != classicProtocol || broadcasting[m.ClientID]
	})
}

// clientIDs finds classic members with one client id. Each takes the queues that are meant for the id.
func (e *examination) clientIDs() {
	addresses := map[string][]string{}
	for _, m := range e.dividing() {
		addresses[m.ClientID] = append(addresses[m.ClientID], m.Address)
	}
	for _, id := range slices.Sorted(maps.Keys(addresses)) {
		if all := addresses[id]; len(all) > 1 {
			e.addAbout(FindingSubject{ClientID: id}, FindingSameID,
				fmt.Sprintf("%d members have the same client id %q, at %s: they take the same queues",
					len(all), id, quoted(all)),
				"give each process an instance name of its own (setInstanceName, or -Drocketmq.client.name), and restart it")
		}
	}
}

// topics finds topics that only some classic members subscribe to. The queues of each topic are divided among all
// members, so the shares of the others are not read. Sharing members take what they ask for.
func (e *examination) topics() {
	members := slices.DeleteFunc(e.dividing(), func(m GroupMember) bool { return !m.subscriptionsKnown() })
	readers := map[string]int{}
	for _, m := range members {
		for _, topic := range m.topics() {
			readers[topic]++
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(readers)) {
		if readers[topic] == len(members) {
			continue
		}
		var others []string
		for _, m := range members {
			if !slices.Contains(m.topics(), topic) {
				others = append(others, m.ClientID)
			}
		}
		e.addAbout(FindingSubject{Topic: topic}, FindingTopicsDiffer,
			fmt.Sprintf("%d of %d members do not subscribe to %s, so their share of its queues "+
				"is not read: %s", len(others), len(members), topic, quoted(others)),
			"subscribe all members to the same topics, or give each set of topics a group of its own")
	}
}

// topics returns those that the application has subscribed to. Some clients add the retry topic, and some do not.
func (m GroupMember) topics() (all []string) {
	for _, s := range m.Subscriptions {
		if !strings.HasPrefix(s.Topic, rocketmq.RetryPrefix) {
			all = appendNew(all, s.Topic)
		}
	}
	return all
}
