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

// setTags leaves a tag filter to the storage, unless it is too long or has a tag that the storage would trim further
// than RocketMQ does.
func setTags(r *coordinator.Request, expression string) error {
	trim := func(s string) string { return strings.TrimFunc(s, func(c rune) bool { return c <= ' ' }) }
	if expression = trim(expression); expression == "" || expression == "*" {
		return nil
	}
	tags, here := map[string]bool{}, len(expression) > maxStorageTags
	for tag := range strings.SplitSeq(expression, "||") {
		if tag = trim(tag); tag != "" {
			tags[tag], here = true, here || tag != strings.TrimSpace(tag)
		}
	}
	switch {
	// No tag has a single |: such a filter would finish all messages of the group unseen.
	case len(tags) == 0 || strings.Contains(strings.ReplaceAll(expression, "||", ""), "|"):
		return ErrFilter.WithMsg("%.64q is no tag filter; write * or tags joined by ||", expression)
	case here:
		r.Match = func(m *client.StoredMessage) bool { return tags[m.GetMessage().GetTag()] }
	default:
		r.Tags = expression
	}
	return nil
}
