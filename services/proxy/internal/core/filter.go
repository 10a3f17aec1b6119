package core

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/proxy/internal/filter"
)

// maxStorageTags is the longest tag expression that a storage takes, bytes.
const maxStorageTags = 4096

// Filter is an expression of tags, or one of SQL92. The zero value passes all messages.
type Filter struct {
	Expression string
	SQL        bool
}

// String returns a filter as operators see it.
func (f Filter) String() string {
	return fmt.Sprintf("%.256s", cmp.Or(strings.TrimSpace(f.Expression), "*"))
}

func (f Filter) applyTo(r *coordinator.Request) error {
	r.Filter = f.String()
	if !f.SQL {
		return setTags(r, f.Expression)
	}
	selector, err := filter.Parse(f.Expression)
	if err != nil {
		return ErrFilter.WithMsg("%v; correct the expression of the subscription", err)
	}
	r.Match = func(m *client.StoredMessage) bool {
		return selector.Match(m.GetMessage().GetTag(), m.GetMessage().GetProperties())
	}
	return nil
}

// setTags leaves a tag filter to the storage, unless it is too long, has no tag, or has one that the storage would trim
// otherwise than RocketMQ does.
func setTags(r *coordinator.Request, expression string) error {
	trim := func(s string) string { return strings.TrimFunc(s, func(c rune) bool { return c <= ' ' }) }
	if all := trim(expression); all == "" || all == "*" {
		return nil
	}
	tags, here := map[string]bool{}, len(expression) > maxStorageTags
	for padded := range strings.SplitSeq(expression, "||") {
		tag := trim(padded)
		if here = here || tag != strings.TrimSpace(padded); tag != "" {
			tags[tag] = true
		}
	}
	switch {
	case strings.ReplaceAll(expression, "||", "") == "": // RocketMQ takes "|| ||", which no message passes
		return ErrFilter.WithMsg("%.64q is no tag filter; write * or tags joined by ||", expression)
	case here || len(tags) == 0:
		r.Match = func(m *client.StoredMessage) bool { return tags[m.GetMessage().GetTag()] }
	default:
		r.Tags = trim(expression)
	}
	return nil
}
