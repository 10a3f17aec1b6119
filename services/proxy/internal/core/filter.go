package core

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/internal/filter"
)

// Filter is an expression of tags, or one of SQL92. The zero value passes all messages.
type Filter struct {
	Expression string
	SQL        bool
}

// maxShownFilter is how many characters of a filter a coordinator is sent.
const maxShownFilter = 256

// String returns a filter as operators see it.
func (f Filter) String() string {
	return fmt.Sprintf("%.*s", maxShownFilter, cmp.Or(strings.TrimSpace(f.Expression), "*"))
}

// Digest tells filters apart whose String is not a complete tag expression. It is 0 for the others.
func (f Filter) Digest() uint64 {
	switch {
	case f.SQL:
		return xxhash.Sum64String(f.Expression) | 1
	case len(f.Expression) > maxShownFilter:
		return xxhash.Sum64String(f.Expression)&^1 | 2
	}
	return 0
}

func (f Filter) applyTo(r *coordinator.Request) error {
	r.Filter, r.FilterDigest = f.String(), f.Digest()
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
