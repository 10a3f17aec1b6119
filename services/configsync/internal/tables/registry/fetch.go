package registry

import (
	"iter"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/chunk"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// FetchResult is the answer to a slave's fetch of one table.
type FetchResult struct {
	Unchanged bool
	Full      bool
	Version   entry.Version // the version to which the chunks lead
	TableHash uint64
	// Chunks are for chunk.DeltaAssembler. They are made when they are asked for, and shared by all who ask: the caller
	// must not change them.
	Chunks iter.Seq[[]byte]
}

// Fetch answers a slave that has version have with content sum: nothing, a delta, or the complete table. A sum of 0 is
// not compared.
func (r *Registry) Fetch(kind entry.Kind, have entry.Version, sum uint64) (FetchResult, error) {
	if !kind.Valid() {
		return FetchResult{}, table.ErrKind.With("kind", kind)
	}
	s := r.stores[kind]
	if err := s.checkComplete(); err != nil {
		return FetchResult{}, err
	}
	t := s.table.Load()
	reply := FetchResult{Version: t.Version(), TableHash: t.ContentHash()}
	if have == t.Version() && (sum == 0 || sum == reply.TableHash) {
		reply.Unchanged = true
		reply.Chunks = func(func([]byte) bool) {}
		return reply, nil
	}
	if d, ok := t.DeltaSince(have); ok && have != t.Version() && len(d.Entries)+len(d.Deleted) <= t.Len() {
		reply.Chunks = chunk.Split(d)
		return reply, nil
	}
	reply.Full = true
	reply.Chunks = s.fullTableChunks.Chunks(t)
	return reply, nil
}
