package classic

import (
	"strings"
	"sync"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/filter"
)

// maxStorageTags is the longest tag expression that a storage takes, in bytes.
const maxStorageTags = 4096

// subscription is the filter of one consumer for one topic. Clients check tags again, so a tag filter may pass too
// much. They do not check SQL92.
type subscription struct {
	expression       string
	isSQL            bool
	version          int64
	storageTagFilter string // the tag filter for the storage; empty passes all messages
	// selector returns nil for a tag filter.
	selector func() (*filter.Selector, error)
}

var matchAll = newSubscription("", "")

func newSubscription(expression, kind string) *subscription {
	sub := &subscription{expression: expression, isSQL: kind != "" && kind != "TAG"}
	sub.selector = sync.OnceValues(func() (*filter.Selector, error) {
		if !sub.isSQL {
			return nil, nil
		}
		if kind != "SQL92" {
			return nil, core.ErrFilter.WithMsg("%.32q is neither TAG nor SQL92", kind)
		}
		selector, err := filter.Parse(expression)
		if err != nil {
			return nil, core.ErrFilter.WithMsg("%v; correct the expression of the subscription", err)
		}
		return selector, nil
	})
	if !sub.isSQL && storageAcceptsTags(expression) {
		sub.storageTagFilter = expression
	}
	return sub
}

// StorageTagFilter returns the filter that a storage gets for a tag expression. An empty one passes all messages.
func StorageTagFilter(expression string) string {
	return newSubscription(expression, "").storageTagFilter
}

// subscriptionOfPull is newSubscription for the strings of a header, which it does not keep.
func subscriptionOfPull(expression, kind string) *subscription {
	if expression == "*" && (kind == "" || kind == "TAG") {
		return matchAll
	}
	const longestKind = 128 // bytes; an error shows less of it
	return newSubscription(strings.Clone(expression), strings.Clone(kind[:min(len(kind), longestKind)]))
}

// memorySize estimates what a subscription holds with its parsed filter, in bytes.
func (s *subscription) memorySize() int {
	if s.isSQL {
		return filter.Size(s.expression)
	}
	return 16 * len(s.expression)
}

// storageAcceptsTags reports whether the storage reads a tag expression as clients do, which trim only ASCII from tags.
func storageAcceptsTags(expression string) bool {
	if _, err := record.ParseTagFilter(expression); err != nil || len(expression) > maxStorageTags {
		return false
	}
	for tag := range strings.SplitSeq(expression, "||") {
		if strings.TrimSpace(tag) != strings.TrimFunc(tag, func(c rune) bool { return c <= ' ' }) {
			return false
		}
	}
	return strings.ToValidUTF8(expression, "") == expression
}

func matchesSelector(selector *filter.Selector, v *record.View) bool {
	if selector == nil {
		return true
	}
	props := map[string]string{}
	record.EachProperty(v.Properties, func(name, value []byte) bool {
		props[string(name)] = string(value)
		return true
	})
	return selector.Match(props[record.PropertyTags], props)
}
