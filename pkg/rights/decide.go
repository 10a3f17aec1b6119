package rights

import (
	"net/netip"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// Decision is the answer to one request, with its cause.
type Decision struct {
	Allowed bool
	// Action and Resource are the right that was found or is missing. For a retry topic, that is a right on its group.
	Action   Action
	Resource Resource
	// Rule has decided; nil: the caller is Super, or no rule matches.
	Rule *Rule
}

// Decide answers whether the caller, at this address, may do at least one of the actions to the resource. It allocates
// nothing. A caller without an IP address counts as one on 127.0.0.1.
//
// The order is RocketMQ's. Super passes. The Custom policy's matching rules count, or if there are none, the Default
// policy's. Of these the most specific decides: a name, the longest prefix, the type, "*". No rule: denied.
//
// A retry topic is its group, and Sub on the group covers reading, writing and creating it. Sub on a group also covers
// writing and creating its dead-letter topic, but not reading it; asked for any right on that topic, Get on the group
// counts too. A denial of such a topic by its name or a prefix holds against the right on the group.
//
// The light queue of a lite topic is its parent topic.
func (id *Identity) Decide(from netip.Addr, anyOf Action, on Resource) Decision {
	if on.Kind == TopicKind {
		on.Name = rocketmq.ParentOrSelf(on.Name)
	}
	if id.super {
		return Decision{Allowed: true, Action: anyOf.first(), Resource: on}
	}
	if anyOf == All && id.name == Anonymous { // Its List is only for DecideRoute.
		anyOf &^= List
	}
	from = plainAddress(from)
	d := id.byRules(from, anyOf, on)
	if on.Kind != TopicKind || d.Excepted() {
		return d
	}
	if name, ok := strings.CutPrefix(on.Name, rocketmq.RetryPrefix); ok {
		return id.onRetryTopic(from, anyOf, name)
	}
	if group, ok := strings.CutPrefix(on.Name, rocketmq.DeadLetterPrefix); ok && !d.Allowed && anyOf&(Pub|Create) != 0 {
		if member := id.byRules(from, Sub|anyOf&Get, Group(group)); member.Allowed || anyOf&^(Pub|Create) == 0 {
			return member
		}
	}
	return d
}

func plainAddress(from netip.Addr) netip.Addr {
	if from = from.Unmap().WithZone(""); !from.IsValid() {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return from
}

// Excepted reports whether a rule denies the resource by its name or a prefix. A denial of everything of a type says no
// more than that there is no rule.
func (d Decision) Excepted() bool { return !d.Allowed && d.Rule.excepts() }

func (r *Rule) excepts() bool {
	return r != nil && r.Deny && r.Resource.Kind != AnyKind && r.Resource.Name != "*"
}

// onRetryTopic decides for the name after "%RETRY%", which is "group" or "group_topic". Names may have "_" themselves,
// so any split counts for which the caller has both rights, unless a rule denies a group of the whole name.
func (id *Identity) onRetryTopic(from netip.Addr, anyOf Action, name string) Decision {
	if anyOf&(Pub|Create|Get) != 0 {
		anyOf = anyOf&^Pub | Sub
	}
	plain := id.byRules(from, anyOf, Group(name))
	if plain.Allowed || plain.Rule != nil && !plain.Rule.Resource.isPattern() {
		return plain
	}
	missing := plain
	for i := range len(name) {
		if name[i] != '_' || !id.byRules(from, anyOf, Group(name[:i])).Allowed {
			continue
		}
		if missing = id.byRules(from, anyOf, Topic(name[i+1:])); missing.Allowed {
			break
		}
	}
	return missing
}

// byRules decides each action on its own, so that a denial of one does not hide the grant of another.
func (id *Identity) byRules(from netip.Addr, anyOf Action, on Resource) Decision {
	denied := Decision{Action: anyOf.first(), Resource: on}
	for rest := anyOf; rest != 0; rest &^= rest.first() {
		action := rest.first()
		rule := id.match(from, action, on)
		if rule != nil && !rule.Deny {
			return Decision{Allowed: true, Action: action, Resource: on, Rule: rule}
		}
		if action == denied.Action {
			denied.Rule = rule
		}
	}
	return denied
}

// match returns the most specific rule about any of the actions, or nil. A denial of everything does not hide a Default
// denial by name, which holds in more places.
func (id *Identity) match(from netip.Addr, anyOf Action, on Resource) *Rule {
	custom := id.policies[0].match(from, anyOf, on)
	if custom != nil && (!custom.Deny || custom.excepts()) {
		return custom
	}
	if fallback := id.policies[1].match(from, anyOf, on); custom == nil || fallback.excepts() {
		return fallback
	}
	return custom
}

func (p *policy) match(from netip.Addr, action Action, on Resource) *Rule {
	if rule := p.names[on]; rule != nil && rule.holds(from, action) {
		return rule
	}
	for _, rule := range p.patterns {
		if rule.Resource.covers(on) && rule.holds(from, action) {
			return rule
		}
	}
	return nil
}

func (r *Rule) holds(from netip.Addr, action Action) bool {
	if r.Actions&action == 0 {
		return false
	}
	for _, source := range r.Sources {
		if source.Contains(from) {
			return true
		}
	}
	return len(r.Sources) == 0
}

// Err is nil if the request is allowed. Else it is ErrDenied with account, action and resource. Its remedy has the
// command that grants exactly this right, and says if a rule denies it on purpose.
func (d Decision) Err(account string) error {
	if d.Allowed {
		return nil
	}
	on := d.Resource
	exact := on.IsName()
	if on.Name == "" {
		on.Name = "*"
	}
	err := ErrDenied.With("account", account).With("action", d.Action).With("resource", on)
	grant := "tandemctl rights grant " + errdefs.ShellWord(account) + " --action " + d.Action.String() + " --resource " +
		errdefs.ShellWord(on.String())
	switch {
	case !exact && d.Resource != Cluster(""):
		return err.WithRemedy("the call names no single valid resource; correct the name in the application")
	case !d.Excepted():
		return err.WithRemedy("an admin grants it with: %s", grant) // `rights denials` lists what follows "with: "
	case d.Rule.Resource == on && !d.Rule.Default:
		grant = revokeCommand(account, *d.Rule) + " && " + grant
	}
	return err.WithRemedy("a rule denies it; only if that is not meant, an admin runs: %s", grant)
}
