package rights

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// identity makes a caller of rules such as "default deny Pub,Sub Topic:a* 10.0.0.0/8".
func identity(rules ...string) *Identity {
	a := &Account{Name: "app"}
	for _, text := range rules {
		var r Rule
		text, r.Default = strings.CutPrefix(text, "default ")
		text, r.Deny = strings.CutPrefix(text, "deny ")
		words := strings.Fields(text)
		r.Actions, r.Resource, r.Sources = must(ParseActions(words[0])), must(ParseResource(words[1])), must(ParseSources(words[2:]...))
		a.SetRule(r)
	}
	return IdentityOf(a)
}

func TestDecisions(t *testing.T) {
	for _, c := range []struct {
		name, rules string
		action      Action
		on          Resource
		want        bool
	}{
		{"no rule", "", Pub, Topic("t"), false},
		{"a name", "pub topic:t", Pub, Topic("t"), true},
		{"a name is no prefix", "Pub Topic:t", Pub, Topic("t2"), false},
		{"another action", "Pub Topic:t", Sub, Topic("t"), false},
		{"another type", "Sub Topic:*", Sub, Group("t"), false},
		{"a requested star is literal", "Pub Topic:t", Pub, Topic("*"), false},
		{"a name before a prefix", "deny All Topic:t*;Pub Topic:t", Pub, Topic("t"), true},
		{"the longest prefix", "Pub Topic:a*;deny Pub Topic:ab*", Pub, Topic("abc"), false},
		{"a type before all", "All *;deny Pub Topic:*", Pub, Topic("t"), false},
		{"a rule for other actions does not count", "Sub Topic:t;Pub Topic:*", Pub, Topic("t"), true},
		{"custom before default", "deny Pub *;default Pub Topic:t", Pub, Topic("t"), false},
		{"default without custom", "Sub Topic:t;default Pub Topic:*", Pub, Topic("t"), true},
		{"one of two actions", "deny Pub Topic:t;Sub Topic:*", Pub | Sub, Topic("t"), true},
		{"in the range", "Pub Topic:t 10.0.0.0/8", Pub, Topic("t"), true},
		{"a mapped address", "Pub Topic:t ::ffff:10.1.2.3", Pub, Topic("t"), true},
		{"outside the range", "Pub Topic:t 10.1.2.4 ::1", Pub, Topic("t"), false},
		{"a denial for others", "deny Pub Topic:t 11.0.0.0/8;Pub *", Pub, Topic("t"), true},
		{"a member writes retries", "Sub Group:g", Pub, Topic("%RETRY%g"), true},
		{"topics do not cover retries", "All Topic:*", Sub, Topic("%RETRY%g"), false},
		{"a member deletes no retries", "Sub Group:g", Delete, Topic("%RETRY%g"), false},
		{"retries of a topic", "Sub Group:g_1;Sub Topic:t_1", Sub, Topic("%RETRY%g_1_t_1"), true},
		{"retries need the topic", "Sub Group:g", Sub, Topic("%RETRY%g_t"), false},
		{"a denied group of that name", "Sub Group:g;Sub Topic:t;deny All Group:g_t", Sub, Topic("%RETRY%g_t"), false},
		{"a member writes dead letters", "Sub Group:g", Pub, Topic("%DLQ%g"), true},
		{"a member reads no dead letters", "Sub Group:g", Sub, Topic("%DLQ%g"), false},
		{"a reader of dead letters", "Sub Topic:%DLQ%g", Sub, Topic("%DLQ%g"), true},
	} {
		id := identity(strings.FieldsFunc(c.rules, func(c rune) bool { return c == ';' })...)
		for _, from := range []string{"10.1.2.3", "::ffff:10.1.2.3"} {
			if d := id.Decide(netip.MustParseAddr(from), c.action, c.on); d.Allowed != c.want {
				t.Errorf("%s, from %s: %+v", c.name, from, d)
			}
		}
	}
}

// slowly is RocketMQ's algorithm as its documentation states it.
func slowly(rules []Rule, action Action, on Resource) bool {
	for _, isDefault := range []bool{false, true} {
		best, allowed := -1, false
		for _, r := range rules {
			stem, isPrefix := strings.CutSuffix(r.Resource.Name, "*")
			rank := -1
			switch {
			case r.Default != isDefault || r.Actions&action == 0:
			case r.Resource.Kind == AnyKind:
				rank = 0
			case r.Resource == on:
				rank = 1000
			case r.Resource.Kind == on.Kind && isPrefix && strings.HasPrefix(on.Name, stem):
				rank = 1 + len(stem)
			}
			if rank > best {
				best, allowed = rank, !r.Deny
			}
		}
		if best >= 0 {
			return allowed
		}
	}
	return false
}

func TestDecideAgreesWithRocketMQsAlgorithm(t *testing.T) {
	random := rand.New(rand.NewPCG(26, 1))
	names := []string{"a", "ab", "abc", "b", "*", "a*", "ab*", "abc*"}
	for range 5000 {
		var a Account
		for range random.IntN(8) {
			r := Rule{Default: random.IntN(3) == 0, Deny: random.IntN(2) == 0, Actions: Action(1 + random.IntN(7))}
			if kind := Kind(random.IntN(4)); kind != AnyKind {
				r.Resource = Resource{kind, names[random.IntN(len(names))]}
			}
			a.SetRule(r)
		}
		action, on := Action(1)<<random.IntN(3), Resource{Kind(1 + random.IntN(3)), names[random.IntN(4)]}
		if d := IdentityOf(&a).Decide(netip.Addr{}, action, on); d.Allowed != slowly(a.Rules, action, on) {
			t.Fatalf("%v on %v with %v: %+v", action, on, a.Rules, d)
		}
	}
}

func TestDecideAllocatesNothing(t *testing.T) {
	id := identity("Sub Group:g", "Sub Topic:t*")
	if n := testing.AllocsPerRun(100, func() { id.Decide(netip.Addr{}, Pub|Sub, Topic("%RETRY%g_t")) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestDenialNamesTheCommandThatHelps(t *testing.T) {
	id := identity("deny Pub Topic:secret", "Sub Group:g")
	for topic, want := range map[string]string{
		"orders":     ": tandemctl rights grant app --action Pub --resource Topic:orders",
		"%RETRY%h":   ": tandemctl rights grant app --action Sub --resource Group:h",
		"%RETRY%g_t": ": tandemctl rights grant app --action Sub --resource Topic:t",
		"%DLQ%h":     ": tandemctl rights grant app --action Sub --resource Group:h",
		"a|b":        `--resource 'Topic:a|b'`,
		"a';id":      "correct the name in the application",
		"*":          "correct the name in the application",
		"":           "correct the name in the application",
		"secret": "runs: tandemctl rights revoke app --resource Topic:secret --lift-denial && tandemctl rights grant app " +
			"--action Pub --resource Topic:secret",
	} {
		err := id.Decide(netip.Addr{}, Pub, Topic(topic)).Err("app")
		if !errors.Is(err, ErrDenied) || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%s: %v", topic, err)
		}
	}
}
