package rights

import (
	"cmp"
	"fmt"
	"io"
	"slices"
)

// Identity is a caller as one snapshot knows it. It never changes; after a new snapshot, find the caller again.
type Identity struct {
	name     string
	super    bool
	secrets  [][]byte
	tokens   []string
	policies [2]policy // Custom, Default
}

// policy has rules in the order in which they count.
type policy struct {
	names    map[Resource]*Rule
	patterns []*Rule // the longest prefix first, "*" last
}

// The callers without an account. They may do all that a Super account may.
var (
	// Node is a process of the cluster. It alone may replicate, vote and confirm.
	Node = &Identity{name: NodeName, super: true}
	// Root is an operator with the key file.
	Root = &Identity{name: RootName, super: true}
	// Local is a caller on the machine of a process that has no cluster key. It counts as a node.
	Local = &Identity{name: "@local", super: true}
)

// IdentityOf compiles the rules of a valid account, also of a disabled one. The result has no secrets.
func IdentityOf(a *Account) *Identity {
	id := &Identity{name: a.Name, super: a.Super}
	for i := range a.Rules {
		rule, p := &a.Rules[i], &id.policies[0]
		if rule.Default {
			p = &id.policies[1]
		}
		if rule.Resource.isPattern() {
			p.patterns = append(p.patterns, rule)
			continue
		}
		if p.names == nil {
			p.names = map[Resource]*Rule{}
		}
		p.names[rule.Resource] = rule
	}
	for _, p := range id.policies {
		slices.SortFunc(p.patterns, func(a, b *Rule) int { return cmp.Compare(len(b.Resource.Name), len(a.Resource.Name)) })
	}
	return id
}

// Name is the account's name, NodeName or RootName.
func (id *Identity) Name() string { return id.name }

// IsSuper reports whether the caller passes every Decide.
func (id *Identity) IsSuper() bool { return id.super }

// IsNode reports whether the caller is a process of the cluster.
func (id *Identity) IsNode() bool { return id == Node || id == Local }

// Secrets returns what the account may sign with: the present secret, and the old one during a rotation. The caller
// must not change or log them.
func (id *Identity) Secrets() [][]byte { return id.secrets }

// Format prints the name whatever the verb, so that no log shows a secret.
func (id Identity) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, id.name) }
