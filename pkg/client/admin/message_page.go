package admin

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// MessagePage chooses a part of the messages that a search finds.
type MessagePage struct {
	// After is the SortKey of the last message of the page before. It is empty for the first page.
	After string
	// Max is the most messages to return. The default is 32.
	Max int
	// MaxBytes bounds the stored size of the messages, unless it is 0. The first message may exceed it.
	MaxBytes int
}

// SortKey returns a text that orders the messages of a cluster by store time, broker group and offset.
func (m Message) SortKey() string {
	return fmt.Sprintf("%016x %s %016x", m.GetStoreTimestamp(), m.Broker, m.GetOffset())
}

// pageEntry is a Message or a DeadLetter.
type pageEntry interface {
	SortKey() string
	GetSize() int32
}

// collector takes messages in any order, and keeps only one page of them, so that a search needs bounded memory.
type collector[E pageEntry] struct {
	MessagePage

	oldestFirst bool
	entries     []E
	keys        []string // The sort keys of the entries.
	bytes       int
	end         string // The key of the first message behind the page. It is empty while none is known.
}

func newCollector[E pageEntry](p MessagePage, oldestFirst bool) *collector[E] {
	p.Max, p.MaxBytes = cmp.Or(max(p.Max, 0), defaultFound), cmp.Or(p.MaxBytes, math.MaxInt)
	return &collector[E]{MessagePage: p, oldestFirst: oldestFirst}
}

func (c *collector[E]) compare(a, b string) int {
	if c.oldestFirst {
		return strings.Compare(a, b)
	}
	return strings.Compare(b, a)
}

// reaches reports whether a key comes before the page's end.
func (c *collector[E]) reaches(key string) bool { return c.end == "" || c.compare(key, c.end) < 0 }

// add offers a message, and reports whether messages behind it can still belong to the page.
func (c *collector[E]) add(e E) bool {
	key := e.SortKey()
	if c.reaches(key) && (c.After == "" || c.compare(key, c.After) > 0) {
		at, _ := slices.BinarySearchFunc(c.keys, key, c.compare)
		c.entries, c.keys = slices.Insert(c.entries, at, e), slices.Insert(c.keys, at, key)
		c.bytes += int(e.GetSize())
	}
	for last := len(c.keys) - 1; last >= c.Max || last > 0 && c.bytes > c.MaxBytes; last-- {
		c.end, c.bytes = c.keys[last], c.bytes-int(c.entries[last].GetSize())
		c.entries, c.keys = slices.Delete(c.entries, last, last+1), c.keys[:last]
	}
	return c.reaches(key)
}

// merge fills an empty collector from others. Its page ends where the first of their pages ends, or it would have a gap.
func (c *collector[E]) merge(parts []In[*collector[E]]) {
	for _, part := range parts {
		if end := part.Value.end; end != "" && c.reaches(end) {
			c.end = end
		}
	}
	for _, part := range parts {
		for _, e := range part.Value.entries {
			c.add(e)
		}
	}
}

// narrow leaves out of a range of store times what the earlier pages have covered.
func (c *collector[E]) narrow(since, until time.Time) (_, _ time.Time) {
	digits, _, _ := strings.Cut(c.After, " ")
	stored, err := strconv.ParseInt(digits, 16, 64)
	switch at := time.UnixMilli(stored); {
	case err != nil || stored < millis(since) || !until.IsZero() && stored > millis(until):
		return since, until
	case c.oldestFirst:
		return at, until
	default:
		return since, at
	}
}

// collectPage searches all broker groups at once, and returns the page of those that have answered.
func collectPage[E pageEntry](
	ctx context.Context, c *Cluster, p MessagePage, oldestFirst bool,
	search func(context.Context, *Broker, *collector[E]) error,
) (entries []E, more bool, _ error) {
	parts, err := Each(ctx, c, func(ctx context.Context, b *Broker) (*collector[E], error) {
		part := newCollector[E](p, oldestFirst)
		return part, search(ctx, b, part)
	})
	all := newCollector[E](p, oldestFirst)
	all.merge(parts)
	return all.entries, all.end != "", err
}
