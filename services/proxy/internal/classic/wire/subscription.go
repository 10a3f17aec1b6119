package wire

import (
	"strings"
	"sync"

	"github.com/tandemlog/tandem/services/internal/filter"
)

// Subscription is the filter of one consumer for one topic. Clients check tags again, so a tag filter may pass too
// much. They do not check SQL92.
type Subscription struct {
	Expression       string
	IsSQL            bool
	Version          int64
	StorageTagFilter string // the tag filter for the storage; empty passes all messages
	// Selector returns nil for a tag filter.
	Selector func() (*filter.Selector, error)
}

// MatchAll passes all messages.
var MatchAll = NewSubscription("", "")

// NewSubscription returns the filter for an expression of a kind, which is TAG, SQL92 or empty.
func NewSubscription(expression, kind string) *Subscription {
	sub := &Subscription{Expression: expression, IsSQL: kind != "" && kind != "TAG"}
	if !sub.IsSQL {
		sub.Selector = func() (*filter.Selector, error) { return nil, nil }
		if filter.StorageTakesTags(expression) {
			sub.StorageTagFilter = expression
		}
		return sub
	}
	sub.Selector = sync.OnceValues(func() (*filter.Selector, error) {
		if kind != "SQL92" {
			return nil, filter.ErrInvalid.WithMsg("%.32q is neither TAG nor SQL92", kind)
		}
		selector, err := filter.Parse(expression)
		if err != nil {
			return nil, filter.ErrInvalid.WithMsg("%v; correct the expression of the subscription", err)
		}
		return selector, nil
	})
	return sub
}

// StorageTagFilter returns the filter that a storage gets for a tag expression. An empty one passes all messages.
func StorageTagFilter(expression string) string {
	return NewSubscription(expression, "").StorageTagFilter
}

// SubscriptionOfPull is NewSubscription for the strings of a header, which it does not keep.
func SubscriptionOfPull(expression, kind string) *Subscription {
	if expression == "*" && (kind == "" || kind == "TAG") {
		return MatchAll
	}
	const longestKind = 128 // bytes; an error shows less of it
	return NewSubscription(strings.Clone(expression), strings.Clone(kind[:min(len(kind), longestKind)]))
}

// MemorySize estimates what a subscription holds with its parsed filter, in bytes.
func (s *Subscription) MemorySize() int {
	if s.IsSQL {
		return filter.Size(s.Expression)
	}
	return 16 * len(s.Expression)
}
