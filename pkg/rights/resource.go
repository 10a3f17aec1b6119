package rights

import (
	"strings"
	"unicode"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// Kind is the type of a resource.
type Kind uint8

// Kinds. AnyKind appears only in rules, as "*".
const (
	AnyKind Kind = iota
	ClusterKind
	TopicKind
	GroupKind
	LedgerKind
)

var kindNames = [...]string{"*", "Cluster", "Topic", "Group", "Ledger"}

// Resource is what a right is about. In a rule, a name that ends with "*" is a prefix. In a request, a name is literal.
type Resource struct {
	Kind Kind
	Name string
}

// Cluster is the resource of calls that administer nodes.
func Cluster(name string) Resource { return Resource{ClusterKind, name} }

// Topic is the resource of a topic. Decide maps retry and dead-letter topics to their group.
func Topic(name string) Resource { return Resource{TopicKind, name} }

// Group is the resource of a consumer group.
func Group(name string) Resource { return Resource{GroupKind, name} }

// Ledger is the resource of a ledger group.
func Ledger(name string) Resource { return Resource{LedgerKind, name} }

// ParseResource reads "*", or a type in any case, a colon, and a name, a "prefix*" or "*".
func ParseResource(text string) (Resource, error) {
	text = strings.TrimSpace(text)
	if text == "*" {
		return Resource{}, nil
	}
	kind, name, _ := strings.Cut(text, ":")
	for k := ClusterKind; k <= LedgerKind; k++ {
		if strings.EqualFold(strings.TrimSpace(kind), kindNames[k]) {
			r := Resource{k, strings.TrimSpace(name)}
			return r, r.validate()
		}
	}
	if strings.EqualFold(kind, "Namespace") {
		return Resource{}, errdefs.Invalid("resource", "Tandem has no namespaces").
			WithRemedy("use the prefixes Topic:%s%%* and Group:%s%%*", name, name)
	}
	return Resource{}, errResource("%q is not a resource", text)
}

func errResource(format string, args ...any) error {
	return errdefs.Invalid("resource", format, args...).
		WithRemedy("write *, or Topic:, Group:, Cluster: or Ledger: before a name, a prefix* or *")
}

// validate checks the resource of a rule.
func (r Resource) validate() error {
	if r == (Resource{}) {
		return nil
	}
	stem := strings.TrimSuffix(r.Name, "*")
	switch {
	case r.Kind == AnyKind || r.Kind > LedgerKind:
		return errResource("%q has no type", r.Name)
	case r.Name == "":
		return errResource("%q has no name", r)
	case len(r.Name) > rocketmq.MaxGroup+1:
		return errResource("the name has %d bytes, and the limit is %d", len(r.Name), rocketmq.MaxGroup)
	case strings.ContainsFunc(stem, func(c rune) bool { return c == '*' || c == unicode.ReplacementChar || !unicode.IsPrint(c) }):
		return errResource("%q has a * before its end, or an invisible character", r)
	}
	if at, char := rocketmq.Illegal(stem); at >= 0 && (r.Kind == TopicKind || r.Kind == GroupKind) {
		return errResource("no topic or group can match %q, because it has the character %q", r, char)
	}
	return nil
}

// String returns the form that ParseResource reads.
func (r Resource) String() string {
	if r.Kind == AnyKind || r.Kind > LedgerKind {
		return "*"
	}
	return kindNames[r.Kind] + ":" + r.Name
}

// MarshalText implements encoding.TextMarshaler.
func (r Resource) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *Resource) UnmarshalText(text []byte) (err error) {
	*r, err = ParseResource(string(text))
	return err
}

// IsName reports whether a rule on the resource would be about this one name.
func (r Resource) IsName() bool { return !r.isPattern() && r.validate() == nil }

// isPattern reports whether the resource of a rule stands for more than one name.
func (r Resource) isPattern() bool { return r.Kind == AnyKind || strings.HasSuffix(r.Name, "*") }

// covers reports whether the pattern r matches a requested resource.
func (r Resource) covers(asked Resource) bool {
	return r.Kind == AnyKind || r.Kind == asked.Kind && strings.HasPrefix(asked.Name, r.Name[:len(r.Name)-1])
}
