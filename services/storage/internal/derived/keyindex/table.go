package keyindex

import (
	"bytes"
	"context"
	"encoding/binary"

	"github.com/tandemlog/tandem/pkg/ieeecrc"
	"github.com/tandemlog/tandem/pkg/vfs"
)

const (
	pageSize = 4096
	// piecePages is how many pages of slots make one piece of a write.
	piecePages = 128
)

// table is the slots of one file, in memory.
type table struct {
	slots []byte
	dirty []bool // by page: it differs from the file
}

// reset empties the table.
func (t *table) reset(l Layout) {
	if size := int(l.Slots) * slotSize; len(t.slots) != size {
		t.slots, t.dirty = make([]byte, size), make([]bool, (size+pageSize-1)/pageSize)
		return
	}
	clear(t.slots)
	clear(t.dirty)
}

// push makes the next entry of f the newest of the slot at pos, and returns the one that was.
func (t *table) push(f *file, pos int64) (prev int32) {
	if prev = int32At(t.slots[pos:]); prev == 0 {
		f.UsedSlots++
	}
	binary.BigEndian.PutUint32(t.slots[pos:], uint32(f.Next))
	t.dirty[pos/pageSize] = true
	f.Next++
	return prev
}

// write writes the pages that differ, and calls afterPiece each time it has written piecePages of them.
func (t *table) write(f vfs.File, afterPiece func() error) error {
	for from, written := 0, 0; from < len(t.dirty); {
		to := from
		for to < len(t.dirty) && t.dirty[to] && written < piecePages {
			to, written = to+1, written+1
		}
		if to == from {
			from++
			continue
		}
		b := t.slots[from*pageSize : min(to*pageSize, len(t.slots))]
		if _, err := f.WriteAt(b, headerSize+int64(from)*pageSize); err != nil {
			return err
		}
		if from = to; written < piecePages {
			continue
		}
		if err := afterPiece(); err != nil {
			return err
		}
		written = 0
	}
	clear(t.dirty)
	return nil
}

// load computes the slots from the entries of f below next, up to the first one that does not follow from those before
// it. It returns f as these entries describe it; the times stay.
func (t *table) load(ctx context.Context, d folder, f file, next int32) (file, error) {
	t.reset(d.layout)
	f.Next, f.UsedSlots, f.Sum, f.EndOffset = 1, 0, 0, f.BeginOffset
	buf := make([]byte, min(chunk, d.layout.fileSize()))
	for next = min(next, d.layout.Entries); f.Next < next; {
		if err := ctx.Err(); err != nil {
			return f, err
		}
		b := buf[:min(chunk, int64(next-f.Next)*entrySize)]
		if err := d.read(f.Name, b, d.layout.entryAt(f.Next)); err != nil {
			return f, err
		}
		for i := 0; i < len(b); i += entrySize {
			e := decodeEntry(b[i:])
			if e.hash < 0 || e.offset < f.EndOffset || f.Next == 1 && e.offset != f.BeginOffset ||
				e.prev != int32At(t.slots[d.layout.slotAt(e.hash):]) {
				b, next = b[:i], f.Next
				break
			}
			t.push(&f, d.layout.slotAt(e.hash))
			f.EndOffset = e.offset
		}
		f.Sum = ieeecrc.Update(f.Sum, b)
	}
	for pos := 0; pos < len(t.slots); pos += chunk {
		b := buf[:min(chunk, len(t.slots)-pos)]
		if err := d.read(f.Name, b, headerSize+int64(pos)); err != nil {
			return f, err
		}
		for i := 0; i < len(b); i += pageSize {
			t.dirty[(pos+i)/pageSize] = !bytes.HasPrefix(t.slots[pos+i:], b[i:min(i+pageSize, len(b))])
		}
	}
	return f, nil
}
