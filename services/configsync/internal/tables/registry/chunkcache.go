package registry

import (
	"iter"
	"sync"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/chunk"
)

// chunkCache has the chunks of one version at a time, made once however many slaves ask for them. The zero value is
// empty.
type chunkCache struct {
	mu      sync.Mutex
	current *lazyChunks
}

// lazyChunks holds the chunks of one version. They are made on demand: the first is on its way while the next is made.
type lazyChunks struct {
	table *table.Table

	mu       sync.Mutex
	splitter *chunk.Splitter
	chunks   [][]byte // the chunks that are made so far
}

// Chunks returns the chunks of t, which must not be changed.
func (c *chunkCache) Chunks(t *table.Table) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		r := c.getOrCreate(t)
		for i := 0; ; i++ {
			if b := r.at(i); b == nil || !yield(b) {
				return
			}
		}
	}
}

func (c *chunkCache) getOrCreate(t *table.Table) *lazyChunks {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == nil || c.current.table != t {
		c.current = &lazyChunks{table: t, splitter: chunk.SplitTable(t)}
	}
	return c.current
}

// at returns chunk i, made by the first caller that needs it; nil after the last one.
func (r *lazyChunks) at(i int) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i == len(r.chunks) {
		b := r.splitter.Next()
		if b == nil {
			return nil
		}
		r.chunks = append(r.chunks, b)
	}
	return r.chunks[i]
}

// DropStale lets go of the chunks unless they belong to t, and reports whether any are left.
func (c *chunkCache) DropStale(t *table.Table) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil && c.current.table != t {
		c.current = nil
	}
	return c.current != nil
}
