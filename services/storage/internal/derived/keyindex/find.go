package keyindex

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
)

// Query asks for the messages of a topic that have a key.
type Query struct {
	Topic, Key string
	Unique     bool  // Key is the UNIQ_KEY; otherwise it may also be one of KEYS
	From, To   int64 // first and last store time, ms
	Before     int64 // only records that begin before this log offset
}

// Matches reports whether a record that Find has named is one that was asked for.
func (q *Query) Matches(v *record.View) bool {
	if string(v.Topic) != q.Topic || v.StoreTimestamp < q.From || v.StoreTimestamp > q.To {
		return false
	}
	unique, words := keysOf(v)
	return string(unique) == q.Key || !q.Unique && slices.Contains(strings.Split(string(words), " "), q.Key)
}

// search is a Find under way.
type search struct {
	Query
	folder
	hash  int32
	yield func(offset int64) bool
	done  bool
}

// Find calls yield with the log offset of each record that may match, newest first, until it returns false. The result
// counts only within derived.Feed.Read.
func (x *Index) Find(ctx context.Context, q Query, yield func(offset int64) bool) error {
	s := search{Query: q, hash: hashOf([]byte(q.Topic), []byte(q.Key)), yield: yield}
	x.mu.RLock()
	s.folder = x.folder
	files, kept := slices.Clone(x.files), x.kept
	unwritten, head := x.inTail(s.hash)
	x.mu.RUnlock()
	for _, e := range unwritten {
		s.offer(e)
	}
	for _, f := range slices.Backward(files) {
		if head != 0 && !s.done && f.BeginOffset < s.Before {
			err := kept.read(s.folder, f.Name, func(h vfs.File) error { return s.follow(ctx, h, f, head) })
			switch gone := errors.Is(err, fs.ErrNotExist); {
			case gone && !x.has(f.Name): // dropped meanwhile, as all before it
				return nil
			case gone || errors.Is(err, io.EOF):
				return derived.ErrIndexDamaged.With("file", f.Name).Wrap(err)
			case err != nil:
				return err
			}
		}
		head = inFile
	}
	return nil
}

// inFile stands for the number that the slot has on disk.
const inFile = -1

// inTail returns the entries of a slot that are not written yet, and the number of the newest that is. x.mu is held.
func (x *Index) inTail(hash int32) (entries []entry, next int32) {
	if len(x.files) == 0 {
		return nil, 0
	}
	first := x.newest().Next - int32(len(x.tail)/entrySize)
	for next = int32At(x.table.slots[x.layout.slotAt(hash):]); next >= first; {
		e := decodeEntry(x.tail[(next-first)*entrySize:])
		entries, next = append(entries, e), e.prev
	}
	return entries, next
}

func (x *Index) has(name string) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return slices.ContainsFunc(x.files, func(f file) bool { return f.Name == name })
}

// follow walks the entries of the slot in one file from entry n back. It does not stop at one that is too old, as store
// times may go back where the master has changed.
func (s *search) follow(ctx context.Context, h vfs.File, f file, n int32) error {
	var b [entrySize]byte
	slot := s.layout.slotAt(s.hash)
	if n == inFile {
		if _, err := h.ReadAt(b[:slotSize], headerSize+slot); err != nil {
			return err
		}
		n = int32At(b[:])
	}
	for after := f.Next; n != 0 && !s.done && ctx.Err() == nil; {
		if n < 0 || n >= after {
			return derived.ErrIndexDamaged.With("file", f.Name).With("entry", n)
		}
		if _, err := h.ReadAt(b[:], s.layout.entryAt(n)); err != nil {
			return err
		}
		e := decodeEntry(b[:])
		if s.layout.slotAt(e.hash) != slot || e.offset < f.BeginOffset || e.offset > f.EndOffset {
			return derived.ErrIndexDamaged.With("file", f.Name).With("entry", n)
		}
		if n == 1 || f.seconds(s.From) <= e.seconds && e.seconds <= f.seconds(s.To) { // entry 1 has another base
			s.offer(e)
		}
		after, n = n, e.prev
	}
	return ctx.Err()
}

// offer yields the record of an entry with the hash, once.
func (s *search) offer(e entry) {
	if !s.done && e.hash == s.hash && e.offset < s.Before {
		s.Before, s.done = e.offset, !s.yield(e.offset)
	}
}
