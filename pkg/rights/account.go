package rights

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Names with a meaning of their own. No account's name begins with "@", so every access key of RocketMQ stays free.
const (
	// NodeName is a process of the cluster, known by the cluster key.
	NodeName = "@node"
	// RootName is an operator who holds the cluster key.
	RootName = "@root"
	// Anonymous is the account of callers without credentials, if it exists.
	Anonymous = "anonymous"

	maxName = 128
)

// Account is a user of RocketMQ's ACL 2.0 with its policies. Its name is the access key.
type Account struct {
	Name     string `json:"name"`
	Super    bool   `json:"super,omitempty"`
	Disabled bool   `json:"disabled,omitempty"`
	// Secret is sealed; see Keys.Seal. An account without one is known by its certificates only.
	Secret []byte `json:"secret,omitempty"`
	// OldSecret is accepted too, until OldUntil; then Document.Expire removes it. A zero OldUntil has no end.
	OldSecret []byte    `json:"oldSecret,omitempty"`
	OldUntil  time.Time `json:"oldUntil,omitzero"`
	// Certificates are the names in verified client certificates that select this account.
	Certificates []string `json:"certificates,omitempty"`
	Quota        Quota    `json:"quota,omitzero"`
	Rules        []Rule   `json:"rules,omitempty"`
}

// Quota limits an account on each process, per second; 0: no limit.
type Quota struct {
	SendMessages int64 `json:"sendMessages,omitempty"`
	SendBytes    int64 `json:"sendBytes,omitempty"`
	ReceiveBytes int64 `json:"receiveBytes,omitempty"`
}

// Rule is an entry of a policy. An account has at most one for each resource in each of its two policies.
type Rule struct {
	// Default puts the rule into RocketMQ's Default policy, which counts only where no rule of the Custom policy matches.
	Default  bool     `json:"default,omitempty"`
	Resource Resource `json:"resource"`
	Actions  Action   `json:"actions"`
	Deny     bool     `json:"deny,omitempty"`
	// Sources are the callers' addresses for which the rule holds; none: all.
	Sources []netip.Prefix `json:"sources,omitempty"`
}

// String describes the rule, for example "allow Pub on Topic:orders from 10.0.0.0/8".
func (r Rule) String() string {
	text := "allow "
	if r.Deny {
		text = "deny "
	}
	text += r.Actions.String() + " on " + r.Resource.String()
	separator := " from "
	for _, source := range r.Sources {
		text, separator = text+separator+source.String(), ","
	}
	if r.Default {
		text += " by default"
	}
	return text
}

// ParseSources reads addresses and CIDR ranges.
func ParseSources(texts ...string) ([]netip.Prefix, error) {
	var sources []netip.Prefix
	for _, text := range texts {
		text = strings.TrimSpace(text)
		source, err := netip.ParsePrefix(text)
		if addr, addrErr := netip.ParseAddr(text); addrErr == nil {
			source, err = netip.PrefixFrom(addr, addr.BitLen()), nil
		}
		if err != nil {
			return nil, errdefs.Invalid("source", "%q is neither an IP address nor a range", text).
				WithRemedy("write for example 10.1.2.3 or 10.0.0.0/8")
		}
		if source.Addr().Is4In6() && source.Bits() >= 96 { // Callers' addresses are compared as IPv4.
			source = netip.PrefixFrom(source.Addr().Unmap(), source.Bits()-96)
		}
		sources = append(sources, source.Masked())
	}
	return sources, nil
}

// CheckName says why an account cannot have this name, or returns nil.
func CheckName(name string) error {
	illegal := func(c rune) bool {
		letter := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
		return !letter && !strings.ContainsRune("-_.@%|+=", c)
	}
	if name == "" || len(name) > maxName || name[0] == '@' || strings.ContainsFunc(name, illegal) {
		return errdefs.Invalid("account", "%.130q cannot be the name of an account", name).
			WithRemedy("use 1 to %d letters, digits and -_.@%%|+=, and do not begin with @", maxName)
	}
	return nil
}

// SetSecret seals a new secret. With keepOld the present one is accepted too, until that time; zero: without an end.
func (a *Account) SetSecret(keys *Keys, secret string, keepOld bool, until time.Time) {
	if present, ok := keys.Unseal(a.Name, a.Secret); ok && present == secret {
		if !keepOld {
			a.OldSecret, a.OldUntil = nil, time.Time{}
		}
		return // A repeated rotation must not push out the secret that applications still use.
	}
	a.OldSecret, a.OldUntil = nil, time.Time{}
	if keepOld && a.Secret != nil {
		a.OldSecret, a.OldUntil = a.Secret, until.UTC()
	}
	a.Secret = keys.Seal(a.Name, secret)
}

func (a *Account) find(isDefault bool, resource Resource) int {
	return slices.IndexFunc(a.Rules, func(r Rule) bool { return r.Default == isDefault && r.Resource == resource })
}

// SetRule adds the rule, or replaces the rule with the same policy and resource, as RocketMQ's createAcl does.
func (a *Account) SetRule(rule Rule) {
	if i := a.find(rule.Default, rule.Resource); i >= 0 {
		a.Rules[i] = rule
		return
	}
	a.Rules = append(a.Rules, rule)
}

// CheckDenial returns ErrNoEffect if the rule, which the account has, denies what stays allowed on its own resource.
func (a *Account) CheckDenial(rule Rule) error {
	if !rule.Deny {
		return nil
	}
	if a.Super {
		return ErrNoEffect.WithMsg("%s is Super, and no rule holds for it", a.Name).
			WithRemedy("first run: tandemctl account update %s --super=false", errdefs.ShellWord(a.Name))
	}
	id, from := IdentityOf(a), netip.Addr{}
	if len(rule.Sources) > 0 {
		from = rule.Sources[0].Addr()
	}
	for rest := rule.Actions; rest != 0; rest &^= rest.first() {
		// A pattern is matched as a name, so only rules that cover all of it count.
		if d := id.byRules(plainAddress(from), rest.first(), rule.Resource); d.Allowed && len(d.Rule.Sources) == 0 {
			return ErrNoEffect.WithMsg("the rule %q decides before one of the Default policy", d.Rule).
				WithRemedy("deny it without --default")
		}
	}
	return nil
}

// revokeCommand returns the command that removes a rule of an account.
func revokeCommand(account string, rule Rule) string {
	command := "tandemctl rights revoke " + errdefs.ShellWord(account) +
		" --resource " + errdefs.ShellWord(rule.Resource.String())
	if rule.Default {
		command += " --default"
	}
	if rule.Deny {
		command += " --lift-denial"
	}
	return command
}

// Grant adds the rule's actions to the rule of the same policy and resource. If that has another decision or other
// sources, Grant fails with ErrRuleConflict, because one rule cannot say both.
func (a *Account) Grant(rule Rule) error {
	if i := a.find(rule.Default, rule.Resource); i >= 0 {
		present := a.Rules[i]
		if present.Deny != rule.Deny || !slices.Equal(present.Sources, rule.Sources) {
			return ErrRuleConflict.With("rule", present).WithRemedy("first run: %s", revokeCommand(a.Name, present))
		}
		rule.Actions |= present.Actions
	}
	a.SetRule(rule)
	return nil
}

// CheckRevoke returns ErrRuleDenies if Revoke would take actions out of a denial, and so allow more.
func (a *Account) CheckRevoke(isDefault bool, resource Resource, actions Action) error {
	i := a.find(isDefault, resource)
	if i < 0 || !a.Rules[i].Deny || a.Rules[i].Actions&actions == 0 {
		return nil
	}
	return ErrRuleDenies.With("rule", a.Rules[i]).
		WithRemedy("nothing was changed; to allow what it denies, run: %s", revokeCommand(a.Name, a.Rules[i]))
}

// Revoke takes actions out of the rule of this policy and resource, and removes a rule that has none left. It reports
// whether that changed anything.
func (a *Account) Revoke(isDefault bool, resource Resource, actions Action) bool {
	i := a.find(isDefault, resource)
	if i < 0 || a.Rules[i].Actions&actions == 0 {
		return false
	}
	a.Rules[i].Actions &^= actions
	if a.Rules[i].Actions == 0 {
		a.Rules = slices.Delete(a.Rules, i, i+1)
	}
	return true
}

func (a *Account) validate() error {
	if err := CheckName(a.Name); err != nil {
		return err
	}
	if a.Name == Anonymous && a.Super {
		return errdefs.Invalid("super", "callers without credentials cannot be Super").WithRemedy("grant them single rights")
	}
	if q := a.Quota; min(q.SendMessages, q.SendBytes, q.ReceiveBytes) < 0 {
		return errdefs.Invalid("quota", "a quota of %s is negative", a.Name).WithRemedy("use 0 for no limit")
	}
	type place struct {
		isDefault bool
		resource  Resource
	}
	seen := make(map[place]bool, len(a.Rules))
	for _, r := range a.Rules {
		if err := r.Resource.validate(); err != nil {
			return err
		}
		switch at := (place{r.Default, r.Resource}); {
		case r.Actions == 0 || r.Actions&^All != 0:
			return errAction("the rule of %s on %s has no known action", a.Name, r.Resource)
		case slices.ContainsFunc(r.Sources, func(p netip.Prefix) bool { return !p.IsValid() }):
			return errdefs.Invalid("source", "the rule of %s on %s has an empty source", a.Name, r.Resource)
		case seen[at]:
			return errdefs.Invalid("rules", "%s has two rules on %s in one policy", a.Name, r.Resource).WithRemedy("keep one")
		default:
			seen[at] = true
		}
	}
	return nil
}
