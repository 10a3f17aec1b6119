package chunk

import (
	"errors"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/metadata/tablechunk"
	"github.com/tandemlog/tandem/services/internal/packed"
)

// ErrChunk says that the bytes are not a chunk. A chunk of a newer release gives fastjson.ErrShape.
var ErrChunk = tablechunk.ErrBroken

// DeltaAssembler puts the chunks of one delta together.
type DeltaAssembler struct {
	sequence tablechunk.SequenceReader
	builder  deltaBuilder
}

// NewDeltaAssembler waits for the chunks of a delta of a kind.
func NewDeltaAssembler(kind entry.Kind) *DeltaAssembler {
	return &DeltaAssembler{
		sequence: tablechunk.SequenceReader{ShareStringMemory: true}, builder: deltaBuilder{kind: kind},
	}
}

// Add takes the next chunk. After an error the DeltaAssembler must be thrown away.
func (a *DeltaAssembler) Add(data []byte) error {
	return a.addKindToError(a.sequence.Add(data, &a.builder))
}

// Done reports whether the last chunk has come.
func (a *DeltaAssembler) Done() bool { return a.sequence.Done() }

// Delta returns the delta, or table.ErrIncomplete when chunks are missing.
func (a *DeltaAssembler) Delta() (*table.Delta, error) {
	if err := a.sequence.CheckDone(); err != nil {
		return nil, a.addKindToError(err)
	}
	return a.builder.delta, nil
}

// addKindToError says in an error which table is incomplete.
func (a *DeltaAssembler) addKindToError(err error) error {
	if errors.Is(err, tablechunk.ErrIncomplete) {
		return errdefs.As(err).With("kind", a.builder.kind)
	}
	return err
}

// deltaBuilder makes a delta of what the chunks hold. It implements tablechunk.EntryReceiver.
type deltaBuilder struct {
	kind     entry.Kind
	delta    *table.Delta // nil before the first chunk
	unpacker entry.Unpacker
}

func (c *deltaBuilder) Begin(h tablechunk.Head) error {
	if got := entry.Kind(h.Kind); got != c.kind {
		return table.ErrKind.With("kind", c.kind).With("got", got)
	}
	if c.delta == nil {
		c.delta = &table.Delta{
			Kind: c.kind, Full: h.Full, UnknownFieldsUnchanged: h.UnknownFieldsUnchanged,
			From: entry.Version(h.From), To: entry.Version(h.To), TableHash: h.TableHash,
		}
	}
	return nil
}

func (c *deltaBuilder) ReadUnknown(r *packed.Reader) {
	c.delta.UnknownFields = entry.ReadUnknownFields(r)
}

func (c *deltaBuilder) Delete(key string, change int64) {
	c.delta.Deleted = append(c.delta.Deleted, table.Tombstone{Key: key, Revision: change})
}

func (c *deltaBuilder) ReadEntry(r *packed.Reader, change int64, absent uint32) error {
	e, start := table.Entry{Revision: change}, r.Mark()
	e.Key, e.Value = c.unpacker.Read(r, c.kind, absent, c.delta.Full)
	text := r.Since(start)
	if len(text) > table.MaxEntryBytes {
		r.Failf("an entry of %d bytes: %.80q", len(text), e.Key)
	}
	if r.Err() != nil {
		return nil //nolint:nilerr // the sequence reports the reader's error
	}
	return c.delta.Add(e.WithHash(entry.HashPacked(text)))
}
