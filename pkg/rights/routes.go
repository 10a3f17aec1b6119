package rights

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// RocketMQ's name servers ask for no credentials, so some clients do not sign their requests for routes. For the
// account Anonymous, the action List allows these requests, and nothing else.

// The commands that allow all unsigned requests for routes.
const (
	CreateAnonymousCommand = "tandemctl account create " + Anonymous
	GrantRoutesCommand     = "tandemctl rights grant " + Anonymous + " --action List --resource 'Topic:*'"
)

// allowsMoreThanRoutes reports whether a rule allows another action than List.
func allowsMoreThanRoutes(rules []Rule) bool {
	return slices.ContainsFunc(rules, func(r Rule) bool { return !r.Deny && r.Actions != List })
}

// IsOnlyForConsumers reports whether only consumers ask for a topic's route.
func IsOnlyForConsumers(topic string) bool { return strings.HasPrefix(topic, rocketmq.RetryPrefix) }

// DecideRoute answers whether the caller's rules show a topic's route, for which any right on the topic is enough. A
// denial is about List, because the request does not say whether a producer or a consumer asks.
func (id *Identity) DecideRoute(from netip.Addr, topic string) Decision {
	if d := id.Decide(from, All, Topic(topic)); d.Allowed {
		return d
	}
	// Here a retry topic is a topic like any other, so that one rule covers all that a consumer asks for.
	return id.byRules(plainAddress(from), List, Topic(rocketmq.ParentOrSelf(topic)))
}
