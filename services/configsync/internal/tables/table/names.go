package table

import (
	"slices"
	"strings"
)

// FirstNames finds one page of a sorted list among names that come in any order, and perhaps several times.
type FirstNames struct {
	prefix, after string
	size          int
	names         []string
	last          string // No later name can be on the page. It is empty until the page has been full.
}

// NewFirstNames returns an empty page for size names that begin with a prefix and sort after a name.
func NewFirstNames(prefix, after string, size int) *FirstNames {
	return &FirstNames{prefix: prefix, after: after, size: size}
}

// Wants reports whether a name may belong on the page.
func (p *FirstNames) Wants(name string) bool {
	return name > p.after && (p.last == "" || name < p.last) && strings.HasPrefix(name, p.prefix)
}

// Add adds a name that the page wants.
func (p *FirstNames) Add(name string) {
	if p.names = append(p.names, name); len(p.names) >= 2*p.size {
		p.Sorted()
	}
}

// Sorted returns the page.
func (p *FirstNames) Sorted() []string {
	slices.Sort(p.names)
	if p.names = slices.Compact(p.names); len(p.names) >= p.size {
		p.names, p.last = p.names[:p.size], p.names[p.size-1]
	}
	return p.names
}
