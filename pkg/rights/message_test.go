package rights

import (
	"errors"
	"flag"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

const audit = "Sub Topic:*;Sub Group:*;deny All Topic:salaries;deny All Group:payroll"

func copyIn(topic string, origins ...string) (m Message) {
	m.Topic = topic
	copy(m.Origins[:], origins)
	return m
}

func TestReadingMessages(t *testing.T) {
	for _, c := range []struct {
		name, rules string
		anyOf       Action
		m           Message
		want        bool
	}{
		{"a retry of a denied topic", audit, Sub, copyIn("%RETRY%payroll_salaries", "salaries"), false},
		{"one that names no topic", audit, Sub, copyIn("%RETRY%hr_salaries"), false},
		{"a classic one", audit, Sub, copyIn("%RETRY%hr", "salaries"), false},
		{"a retry of a denied group", audit, Sub, copyIn("%RETRY%payroll_orders", "orders"), false},
		{"a dead letter", audit, Sub, copyIn("%DLQ%hr", "salaries"), false},
		{"a copy of that", audit, Sub, copyIn("%DLQ%own", "%DLQ%hr", "%DLQ%hr", "salaries"), false},
		{"a group whose name only ends so", audit, Sub, copyIn("%RETRY%my_salaries", "orders"), true},
		{"a group that is named like the pair", "Sub Group:g_t", Sub, copyIn("%RETRY%g_t", "t"), false},
		{"its own retry", "Sub Group:g_t", Sub, copyIn("%RETRY%g_t", "u"), true},
		{"the pair, and that retry", "Sub Group:g;Sub Topic:t", Sub, copyIn("%RETRY%g_t", "u"), false},
		{"the pair", "Sub Group:g;Sub Topic:t", Sub, copyIn("%RETRY%g_t", "t"), true},
		{"Get on the group", "Get Group:g", Sub | Get, copyIn("%RETRY%g", "t"), false},
		{"and on the topic", "Get Group:g;Get Topic:t", Sub | Get, copyIn("%RETRY%g", "t"), true},
		{"dead letters by name", "Sub Topic:%DLQ%g;default deny All Topic:*", Sub, copyIn("%DLQ%g", "t"), true},
		{"dead letters by Get on the group", "Get Group:g;Sub Topic:t", Sub | Get, copyIn("%DLQ%g", "t", "t"), true},
		{"which no consumer gets", "All Group:g;Sub Topic:t", Sub, copyIn("%DLQ%g", "t"), false},
		{"of another topic", "All Group:g;Sub Topic:t", Sub | Get, copyIn("%DLQ%g", "t", "u"), false},
		{"of no known topic", "All Group:*;Sub Topic:t", Sub | Get, copyIn("%DLQ%g", "%RETRY%h"), false},
		{"denied by name", "All Group:g;Sub Topic:t;deny Get Topic:%DLQ%g", Sub | Get, copyIn("%DLQ%g", "t"), false},
		{"a lookup past a denial of Sub", "All Topic:*;deny Sub Topic:t", Sub | Get, copyIn("t"), false},
		{"a more specific Get", "Get Topic:t;deny Sub Topic:*", Sub | Get, copyIn("t"), true},
		{"a lookup past a denied retry topic", "Get Topic:*;Sub Group:g;deny Sub Topic:%RETRY%g", Sub | Get, copyIn("%RETRY%g"), false},
		{"any group, and no right on the topic", "Sub Group:*", Sub, copyIn("%RETRY%g", "t"), false},
		{"its name under a pattern", "Sub Group:*;default Sub Group:g", Sub, copyIn("%RETRY%g", "t"), true},
		{"all topics denied", "Sub Group:*;deny Sub Topic:*", Sub, copyIn("%RETRY%g", "t"), false},
		{"a Default denial under a wider one", "Sub Topic:%DLQ%g;deny Sub Topic:*;default deny Sub Topic:t", Sub, copyIn("%DLQ%g", "t"), false},
		{"a denied retry topic", "Sub Group:*;deny All Topic:%RETRY%*", Sub, copyIn("%RETRY%g", "t"), false},
	} {
		if d := identity(strings.Split(c.rules, ";")...).DecideRead(netip.Addr{}, c.anyOf, c.m); d.Allowed != c.want {
			t.Errorf("%s: %+v", c.name, d)
		}
	}
}

func TestPuttingCopies(t *testing.T) {
	for _, c := range []struct {
		name, rules string
		m           Message
		sharing     Sharing
		want        bool
	}{
		{"for a denied group", audit, copyIn("%RETRY%payroll_salaries"), MaybeSharing, false},
		{"as a retry of a denied topic", audit, copyIn("%RETRY%own", "salaries"), NotSharing, false},
		{"as its dead letter", "Sub Group:g", copyIn("%DLQ%g", "", "salaries"), NotSharing, false},
		{"for a pair that exists", "Sub Group:g_t;Sub Topic:u", copyIn("%RETRY%g_t", "u"), IsSharing, false},
		{"for none", "Sub Group:g_t;Sub Topic:u", copyIn("%RETRY%g_t", "u"), NotSharing, true},
		{"by the pair", "Sub Group:g;Sub Topic:t", copyIn("%RETRY%g_t", "t"), IsSharing, true},
		{"by the pair, for the other", "Sub Group:g;Sub Topic:*", copyIn("%RETRY%g_t", "u"), IsSharing, false},
		{"the retry of a dead letter", "Sub Group:g;Sub Topic:%DLQ%h", copyIn("%RETRY%g", "%DLQ%h", "t", "t"), NotSharing, true},
		{"denied dead letters", "Sub Group:g;deny Pub Topic:%DLQ%g", copyIn("%DLQ%g"), NotSharing, false},
	} {
		sharing := func(string, string) Sharing { return c.sharing }
		if d := identity(strings.Split(c.rules, ";")...).DecidePut(netip.Addr{}, c.m, sharing); d.Allowed != c.want {
			t.Errorf("%s: %+v", c.name, d)
		}
	}
}

// someMessages returns a message of a topic at each place where it can lie.
func someMessages(topic string) []Message {
	all := []Message{copyIn(topic)}
	for _, group := range []string{"a", "b", "a_b"} {
		pair := "%RETRY%" + group + "_" + topic
		all = append(all, copyIn("%RETRY%"+group, topic), copyIn(pair, topic), copyIn(pair), copyIn("%DLQ%"+group, topic),
			copyIn("%DLQ%own", "%DLQ%"+group, "%DLQ%"+group, topic))
	}
	return all
}

// allowed lists what an account may do, among the names of the test.
func allowed(a *Account) (all []bool) {
	id, from := IdentityOf(a), netip.Addr{}
	for _, name := range []string{"a", "b", "a_b", "ab"} {
		for _, m := range someMessages(name) {
			all = append(all, id.DecideRead(from, Sub, m).Allowed, id.DecideRead(from, Sub|Get, m).Allowed,
				id.DecidePut(from, m, func(string, string) Sharing { return MaybeSharing }).Allowed)
			for _, action := range []Action{Pub, Sub, Get} {
				all = append(all, id.Decide(from, action, Topic(m.Topic)).Allowed, id.Decide(from, action, Group(name)).Allowed)
			}
		}
	}
	return all
}

var rounds = flag.Int("rights.rounds", 100, "accounts that TestRevokeAndDenyNeverAllowMore changes")

func TestRevokeAndDenyNeverAllowMore(t *testing.T) {
	random := rand.New(rand.NewPCG(33, 1))
	names := []string{"a", "b", "a_b", "*", "a*", "%RETRY%*", "%RETRY%a_b", "%DLQ%a"}
	for range *rounds {
		var a Account
		for range 12 {
			r := Rule{
				Default: random.IntN(4) == 0, Deny: random.IntN(3) == 0,
				Actions:  []Action{Pub, Sub, Get, Sub | Get, All}[random.IntN(5)],
				Resource: Resource{TopicKind + Kind(random.IntN(2)), names[random.IntN(len(names))]},
			}
			before, rules, narrows := allowed(&a), slices.Clone(a.Rules), true
			switch {
			case random.IntN(3) > 0:
				narrows = r.Deny
				if errors.Join(a.Grant(r), a.CheckDenial(r)) != nil {
					a.Rules = rules
				}
			case len(rules) > 0:
				old := rules[random.IntN(len(rules))]
				if a.CheckRevoke(old.Default, old.Resource, r.Actions) == nil {
					a.Revoke(old.Default, old.Resource, r.Actions)
				}
			}
			for i, now := range allowed(&a) {
				if narrows && now && !before[i] {
					t.Fatalf("request %d is allowed by %v, and was not by %v", i, a.Rules, rules)
				}
			}
			for id, topics := IdentityOf(&a), []string{"a", "b", "a_b"}; len(topics) > 0; topics = topics[1:] {
				denied := id.Decide(netip.Addr{}, Sub, Topic(topics[0])).Excepted()
				for _, m := range someMessages(topics[0]) {
					if denied && id.DecideRead(netip.Addr{}, Sub, m).Allowed {
						t.Fatalf("%v is read with %v", m, a.Rules)
					}
				}
			}
		}
	}
}
