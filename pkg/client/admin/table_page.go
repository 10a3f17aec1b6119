package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

// maxTablePageBytes bounds what Page keeps of all broker groups together.
const maxTablePageBytes = 4 << 20

var errTablePageFull = errors.New("the page is full")

// listVisible calls f with the entries of a broker group that the caller may see.
func (t Table[E]) listVisible(ctx context.Context, c *config.Client, prefix, after string, f func(E) error) error {
	t.c.caller.Checks()
	return t.of(c).List(ctx, prefix, after, func(e E) error {
		if !t.c.caller.May(authz.See, t.resource(e.GetName())) {
			return nil
		}
		return f(e)
	})
}

// Page is List for the names that sort after a given name. It takes at most size entries from each broker group, and
// returns all rows of each name that it returns. more reports whether further names follow.
func (t Table[E]) Page(ctx context.Context, prefix, after string, size int) (rows []In[E], more bool, _ error) {
	type part struct {
		entries []E
		more    bool
	}
	share := maxTablePageBytes / max(len(t.c.Brokers()), 1)
	parts, err := Each(ctx, t.c, withConfig(func(ctx context.Context, c *config.Client) (p part, _ error) {
		bytes := 0
		err := t.listVisible(ctx, c, prefix, after, func(e E) error {
			if p.more = len(p.entries) >= max(size, 1) || bytes > share; p.more {
				return errTablePageFull
			}
			p.entries, bytes = append(p.entries, e), bytes+proto.Size(e)
			return nil
		})
		if p.more {
			return p, nil
		}
		return p, err
	}))
	var ends []string // Beyond the first of these names, the rows of some broker group are not known.
	for _, p := range parts {
		for _, e := range p.Value.entries {
			rows = append(rows, In[E]{p.Broker, e})
		}
		if p.Value.more {
			ends = append(ends, rows[len(rows)-1].Value.GetName())
		}
	}
	if more = len(ends) > 0; more {
		last := slices.Min(ends)
		rows = slices.DeleteFunc(rows, func(row In[E]) bool { return row.Value.GetName() > last })
	}
	slices.SortFunc(rows, func(a, b In[E]) int {
		return cmp.Or(cmp.Compare(a.Value.GetName(), b.Value.GetName()), cmp.Compare(a.Broker, b.Broker))
	})
	return rows, more, err
}
