package core

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/proxy/internal/filter"
)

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
		return filter.ErrInvalid.WithMsg("%v; correct the expression of the subscription", err)
	}
	r.Match = func(m *client.StoredMessage) bool {
		return selector.Match(m.GetMessage().GetTag(), m.GetMessage().GetProperties())
	}
	return nil
}

// setTags leaves a tag filter to the storage if that can evaluate it.
func setTags(r *coordinator.Request, expression string) error {
	switch all := filter.TrimTag(expression); {
	case all == "" || all == "*":
	case filter.StorageTakesTags(expression):
		r.Tags = all
	case strings.ReplaceAll(expression, "||", "") == "": // RocketMQ takes "|| ||", which no message passes
		return filter.ErrInvalid.WithMsg("%.64q is no tag filter; write * or tags joined by ||", expression)
	default:
		tags := map[string]bool{}
		for padded := range strings.SplitSeq(expression, "||") {
			tags[filter.TrimTag(padded)] = true
		}
		delete(tags, "")
		r.Match = func(m *client.StoredMessage) bool { return tags[m.GetMessage().GetTag()] }
	}
	return nil
}
