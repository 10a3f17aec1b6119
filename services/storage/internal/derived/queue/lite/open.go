package lite

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/packed"
)

const (
	tableFile    = "table"
	exportedFile = "exported"
	magic        = "TLT1"
	sumSize      = 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrBroken says that the files of the table are missing or damaged.
var ErrBroken = errors.New("the table of lite topics is missing or broken")

// head is the first part of the table's file.
type head struct {
	dispatched int64 // the table has all records below this log offset
	rebuildTo  int64 // up to this log offset, the other queues are ahead of the table
	lastEnded  int64 // the log offset of the last record that has ended an incarnation, or none
	number     int64 // the number in the name of the file of units
	size       int64 // the size of that file, or 0 if there is none
}

func (h head) rebuilding() bool { return h.dispatched < h.rebuildTo }

// New returns an empty table for the store folder root. One of Load, Begin and Rebuild has to follow. folders are the
// names of the lite topics' queues that have a folder below consumequeue/.
func New(fsys vfs.FS, root string, folders []string) *Table {
	return &Table{
		fsys: fsys, root: root, saving: make(chan struct{}, 1), queues: map[string]*Queue{},
		head: head{lastEnded: none}, folders: folders, syncFS: syncFS,
	}
}

// Begin lets an empty table go on at a log offset before which there is no lite topic.
func (t *Table) Begin(dispatched int64) error {
	t.dispatched, t.rebuilt = max(dispatched, 0), true
	return t.removeOthers()
}

// Rebuild has an empty table built from the entire log. The other queues have the records below dispatched.
func (t *Table) Rebuild(dispatched int64) error {
	t.rebuildTo, t.changed = max(dispatched, 0), true
	return t.Begin(0)
}

// Load reads the files. The caller knows that the table was saved after each change by a record below dispatched.
// After ErrBroken the table is empty.
func (t *Table) Load(dispatched int64) error {
	b, err := durable.ReadFile(t.fsys, filepath.Join(t.dir(), tableFile))
	var h head
	var queues []*Queue
	if err == nil {
		h, queues, err = decode(b)
	}
	if err == nil {
		err = t.loadUnits(h)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, durable.ErrCorrupt) {
		return fmt.Errorf("%w: %w", ErrBroken, err)
	}
	if err != nil {
		return err
	}
	t.queues = make(map[string]*Queue, len(queues))
	for _, q := range queues {
		if q.capacity > 0 {
			q.file = t.file
		}
		t.queues[q.Name], t.needed = q, t.needed+q.size()
	}
	t.sorted, t.peak, t.head, t.saved, t.hasFile = queues, len(queues), h, h, true
	if !h.rebuilding() {
		t.dispatched = max(t.dispatched, dispatched)
	}
	return t.removeOthers()
}

func (t *Table) loadUnits(h head) error {
	if t.number = h.number; h.size == 0 {
		return nil
	}
	info, err := t.fsys.Stat(filepath.Join(t.dir(), unitsName(h.number)))
	if err != nil {
		return err
	}
	if info.Size < h.size {
		return fmt.Errorf("%w: the file of units has %d bytes, want %d", ErrBroken, info.Size, h.size)
	}
	if err := t.openUnits(0); err != nil {
		return err
	}
	t.file.size = h.size
	return nil
}

// removeOthers removes the files that do not count, such as a crash leaves behind.
func (t *Table) removeOthers() error {
	infos, err := t.fsys.ReadDir(t.dir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	removed := false
	for _, info := range infos {
		name := filepath.Join(t.dir(), info.Name)
		t.exported = t.exported || info.Name == exportedFile
		if (!t.hasFile || info.Name != tableFile) && (t.file == nil || name != t.file.name) {
			err, removed = errors.Join(err, t.fsys.Remove(name)), true
		}
	}
	if removed && err == nil { // an old table must not come back beside a new file of units
		err = t.fsys.SyncDir(t.dir())
	}
	return err
}

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

func appendRow(b []byte, s *state) []byte {
	return appendNumbers(packed.AppendText(b, s.Name),
		s.Min, s.Max, s.Front, s.End, max(s.Created, 0), max(s.Last, 0), s.pos, s.base, s.capacity)
}

func encode(h head, rows []byte) []byte {
	const headRoom = 64
	b := append(make([]byte, 0, len(rows)+headRoom), magic...)
	b = append(appendNumbers(b, h.dispatched, h.rebuildTo, h.lastEnded+1, h.number, h.size), rows...)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decode returns the queues in the order of their names, without their file.
func decode(b []byte) (h head, queues []*Queue, _ error) {
	end := len(b) - sumSize
	if end < len(magic) || string(b[:len(magic)]) != magic ||
		crc32.Checksum(b[:end], castagnoli) != binary.BigEndian.Uint32(b[end:]) {
		return h, nil, fmt.Errorf("%w: wrong magic or checksum", ErrBroken)
	}
	r := packed.NewReader(b[len(magic):end], false)
	number := func() int64 { return int64(r.Uvarint(math.MaxInt64)) }
	offset := func() int64 { return int64(r.Uvarint(4 * maxOffset)) }
	h = head{dispatched: number(), rebuildTo: number(), lastEnded: number() - 1, number: number(), size: number()}
	for before := ""; r.Left() > 0 && r.Err() == nil; {
		q := &Queue{}
		q.Info = Info{string(r.Take(r.Count())), offset(), offset(), number(), number(), number(), number()}
		q.extent = extent{pos: number(), base: offset(), capacity: offset()}
		placed := q.base <= q.Min && q.Max <= q.base+q.capacity && q.size() <= h.size-q.pos
		if q.Name <= before || q.Min > q.Max || !placed && (q.Min < q.Max || q.capacity > 0) {
			r.Failf("the row of %.80q", q.Name)
		}
		queues, before = append(queues, q), q.Name
	}
	if err := r.Err(); err != nil {
		return h, nil, fmt.Errorf("%w: %w", ErrBroken, err)
	}
	return h, queues, nil
}
