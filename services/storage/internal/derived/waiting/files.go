package waiting

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
)

const (
	entrySize   = 32
	fileEntries = 1024 * pageEntries
)

// entryFiles are the entries of one table.
type entryFiles struct {
	fs   vfs.FS
	dir  string
	salt uint64 // is part of each checksum, so that entries of another table do not count
	buf  []byte // is reused by read
}

func fileName(r Ref) string { return fmt.Sprintf("%d-%d", r.Queue, r.QueueOffset/fileEntries) }

func position(r Ref) int64 { return r.QueueOffset % fileEntries * entrySize }

// withFile opens a file for a moment: there may be thousands.
func (f *entryFiles) withFile(name string, flag int, use func(vfs.File) error) error {
	file, err := f.fs.OpenFile(filepath.Join(f.dir, name), flag|vfs.Brief, vfs.FileMode)
	if err != nil {
		return err
	}
	return errors.Join(use(file), file.Close())
}

func (f *entryFiles) checksum(e *Entry) uint32 {
	return uint32(hash(f.salt).number(e.pack()).number(e.Offset).number(e.Due).number(int64(e.Key)).number(int64(e.Size)))
}

func (f *entryFiles) appendEntry(b []byte, e *Entry) []byte {
	for _, n := range [...]uint64{uint64(e.Offset), uint64(e.Due), e.Key, uint64(e.Size)<<32 | uint64(f.checksum(e))} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return b
}

// write writes the entries that the events open, and records the names of their files in dirty.
func (f *entryFiles) write(events []event, dirty map[string]bool) error {
	type run struct {
		first Ref
		bytes []byte
	}
	var runs []*run
	last := map[Queue]*run{}
	for i := range events {
		e := &events[i]
		if e.action != actionOpen {
			continue
		}
		r := last[e.Queue]
		if r == nil || position(e.Ref) == 0 || e.QueueOffset != r.first.QueueOffset+int64(len(r.bytes)/entrySize) {
			r = &run{first: e.Ref}
			runs, last[e.Queue] = append(runs, r), r
		}
		r.bytes = f.appendEntry(r.bytes, &e.Entry)
	}
	for _, r := range runs {
		name := fileName(r.first)
		if !dirty[name] {
			if err := f.fs.MkdirAll(f.dir, vfs.DirMode); err != nil {
				return err
			}
		}
		if err := f.withFile(name, os.O_RDWR|os.O_CREATE, func(file vfs.File) error {
			_, err := file.WriteAt(r.bytes, position(r.first))
			return err
		}); err != nil {
			return err
		}
		dirty[name] = true
	}
	return nil
}

// read appends the open entries of a page, and with closedToo the others. t.mu is held.
func (t *Table) read(p *page, dst []Entry, closedToo bool) ([]Entry, error) {
	if t.err != nil || p.closed() && !closedToo {
		return dst, t.err
	}
	// Behind the newest record lie entries that were truncated, or that the index is writing just now.
	last := t.lists[p.First.Queue].last.QueueOffset
	entries := min(max(last+1-p.First.QueueOffset, 0), pageEntries)
	f := &t.files
	f.buf = append(f.buf[:0], make([]byte, entries*entrySize)...)
	err := f.withFile(fileName(p.First), os.O_RDONLY, func(file vfs.File) error {
		_, err := file.ReadAt(f.buf, position(p.First))
		return err
	})
	if vfs.IsScarce(err) {
		return nil, err
	}
	if err != nil && !errors.Is(err, io.EOF) {
		t.err = derived.ErrIndexDamaged.Wrap(err)
		return nil, t.err
	}
	for r, b := p.First, f.buf; len(b) > 0; r.QueueOffset, b = r.QueueOffset+1, b[entrySize:] {
		open := p.Open.has(r.QueueOffset)
		if !open && !closedToo {
			continue
		}
		e := Entry{
			Ref: r, Offset: int64(binary.BigEndian.Uint64(b)), Due: int64(binary.BigEndian.Uint64(b[8:])),
			Key: binary.BigEndian.Uint64(b[16:]), Size: int32(binary.BigEndian.Uint32(b[24:])),
		}
		if e.Size > 0 && f.checksum(&e) == binary.BigEndian.Uint32(b[28:]) {
			dst = append(dst, e)
		} else if open || p.Marked.has(r.QueueOffset) {
			t.err = derived.ErrIndexDamaged.With("file", filepath.Join(f.dir, fileName(r))).With("position", position(r))
			return nil, t.err
		}
	}
	return dst, nil
}
