package chunk

import (
	"iter"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/metadata/tablechunk"
)

const (
	// MaxEntries bounds the entries and deletions of a chunk.
	MaxEntries = tablechunk.MaxEntries

	typicalEntryBytes = 48 // bytes of a topic; only a guess
)

// Split returns the chunks of a delta, at least one. The caller owns them.
func Split(d *table.Delta) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		entries := d.AllEntries()
		s := &Splitter{
			delta: d, entries: entries, remainingEntries: len(entries), totalEntries: len(entries),
			pendingTombstones: d.Deleted,
		}
		for b := s.Next(); b != nil && yield(b); b = s.Next() {
		}
	}
}

// Splitter makes the chunks of a delta one after the other. It reads the entries of a complete table from that table,
// so they need not be copied.
type Splitter struct {
	delta             *table.Delta // It supplies the head of each chunk.
	totalEntries      int          // the number of all entries
	remainingEntries  int          // the number of entries that are not in a chunk yet
	entries           []table.Entry
	table             *table.Table
	lastKey           string            // the last key of the table that is in a chunk
	pendingTombstones []table.Tombstone // the deletions that are not in a chunk yet
	nextChunkNumber   int
	lastChunkSize     int // the size of the previous chunk
	done              bool
}

// SplitTable begins the chunks of a complete table.
func SplitTable(t *table.Table) *Splitter {
	d := t.FullDeltaWithoutEntries()
	return &Splitter{delta: d, table: t, remainingEntries: t.Len(), totalEntries: t.Len(), pendingTombstones: d.Deleted}
}

// Next returns the next chunk, which the caller owns, or nil after the last one.
func (s *Splitter) Next() []byte {
	if s.done {
		return nil
	}
	if s.lastChunkSize == 0 {
		s.lastChunkSize = 128 + typicalEntryBytes*min(s.remainingEntries, MaxEntries)
	}
	b := s.appendHead(make([]byte, 0, s.lastChunkSize+s.lastChunkSize/32))
	n := min(len(s.pendingTombstones), MaxEntries)
	b = tablechunk.AppendDeletionCount(b, n)
	for _, t := range s.pendingTombstones[:n] {
		b = tablechunk.AppendDeletion(b, t.Key, t.Revision)
	}
	s.pendingTombstones = s.pendingTombstones[n:]
	b = s.appendEntries(b, MaxEntries-n)
	s.done = s.remainingEntries+len(s.pendingTombstones) == 0
	b = tablechunk.AppendEnd(b, s.done)
	s.nextChunkNumber, s.lastChunkSize = s.nextChunkNumber+1, len(b)
	return b
}

// IsLast reports whether a chunk that Split made is the last one of its sequence.
func IsLast(chunk []byte) bool { return tablechunk.IsLast(chunk) }

func (s *Splitter) appendHead(b []byte) []byte {
	d := s.delta
	h := tablechunk.Head{
		Kind: tablechunk.TableKind(d.Kind), Full: d.Full, UnknownFieldsUnchanged: d.UnknownFieldsUnchanged,
		From: tablechunk.Version(d.From), To: tablechunk.Version(d.To), TableHash: d.TableHash,
		TotalEntries: s.totalEntries, TotalDeletions: len(d.Deleted),
	}
	b = tablechunk.AppendHead(b, h, s.nextChunkNumber)
	if h.HasUnknownFields(s.nextChunkNumber) {
		b = entry.AppendUnknownFields(b, d.UnknownFields)
	}
	return b
}

// appendEntries appends as many entries as fit.
func (s *Splitter) appendEntries(b []byte, most int) []byte {
	if s.table == nil {
		for ; len(s.entries) > 0 && most > 0 && len(b) < tablechunk.SoftBytes; most-- {
			b = appendEntry(b, s.entries[0])
			s.entries = s.entries[1:]
			s.remainingEntries--
		}
		return b
	}
	for e := range s.table.Ascend(s.lastKey) {
		if e.Key == s.lastKey { // no entry has the empty key
			continue
		}
		if most == 0 || len(b) >= tablechunk.SoftBytes {
			break
		}
		b = appendEntry(b, e)
		s.lastKey = e.Key
		s.remainingEntries--
		most--
	}
	return b
}

func appendEntry(b []byte, e table.Entry) []byte {
	b = tablechunk.AppendEntryStart(b, e.Revision, entry.AbsentFieldBits(e.Value))
	return entry.AppendPacked(b, e.Key, e.Value)
}
