package interop

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

// Of a record only this much is known here: 4 bytes size, 4 bytes magic; a filler ends a file.
const (
	magicV1     = 0xdaa320a7
	magicV2     = 0xdaa320ab
	magicFiller = 0xcbd43194
	headSize    = 8
)

// walker follows the records of a log that is being written.
type walker struct {
	dir     string
	size    int64 // of a file
	at      int64
	started bool
}

func newWalker(store string) *walker { return &walker{dir: filepath.Join(store, "commitlog")} }

// end returns the end of the last record.
func (w *walker) end() int64 {
	if !w.started {
		names := logFiles(w.dir)
		if len(names) == 0 {
			return 0
		}
		info := must.Get(os.Stat(filepath.Join(w.dir, names[0])))
		if info.Size() == 0 { // it is being made
			return 0
		}
		w.size, w.started = info.Size(), true
		w.at, _ = strconv.ParseInt(names[0], 10, 64) // 20 digits
	}
	for {
		next := w.step()
		if next == w.at {
			return w.at
		}
		w.at = next
	}
}

// reach waits until the log ends at or after an offset.
func (w *walker) reach(ctx context.Context, what string, offset int64) {
	await(ctx, what, func() bool { return w.end() >= offset })
}

// step returns where the record at w.at ends, or w.at where there is none.
func (w *walker) step() int64 {
	start := w.at - w.at%w.size
	f, err := os.Open(filepath.Join(w.dir, fmt.Sprintf("%020d", start)))
	if errors.Is(err, fs.ErrNotExist) {
		return w.at
	}
	must.Do(err)
	defer f.Close() //nolint:errcheck // read only
	head := make([]byte, headSize)
	for at := w.at; ; {
		if _, err := f.ReadAt(head, at-start); !errors.Is(err, io.EOF) {
			must.Do(err)
		}
		size, magic := int64(binary.BigEndian.Uint32(head)), binary.BigEndian.Uint32(head[4:])
		switch {
		case size == 0 || magic == 0: // the head of a record that is being written
			return at
		case magic == magicFiller:
			return start + w.size
		case magic != magicV1 && magic != magicV2 || at+size > start+w.size:
			must.Fail("%s: no record at offset %d: size %d, magic %08x", w.dir, at, size, magic)
		}
		at += size
		if at == start+w.size {
			return at
		}
	}
}

// logFiles returns the names of a row of files, in order.
func logFiles(dir string) []string {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var names []string
	for _, e := range entries {
		if len(e.Name()) == 20 && strings.Trim(e.Name(), "0123456789") == "" && !e.IsDir() {
			names = append(names, e.Name())
		}
	}
	must.Do(err)
	return names
}

// tree returns the row files under root that hold anything but zeros, by their path.
func tree(root string) map[string][]byte {
	files := map[string][]byte{}
	must.Do(filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || len(e.Name()) != 20 {
			return err
		}
		if b := must.Get(os.ReadFile(path)); len(bytes.TrimRight(b, "\x00")) > 0 {
			files[must.Get(filepath.Rel(root, path))] = b
		}
		return nil
	}))
	return files
}

// tally is what two stores were found to share.
type tally struct {
	from, end         int64 // of the log
	logFiles          int
	queues, units     int
	queueFiles, blank int
}

func (t tally) String() string {
	return fmt.Sprintf("%d log files up to %d, %d queue files of %d queues, %d units", t.logFiles, t.end, t.queueFiles, t.queues, t.units)
}

// sameStores compares log and queues file by file, whole files with their zeros; files of zeros alone, made ahead, do not count.
func sameStores(a, b string) tally {
	t := sameFiles(filepath.Join(a, "commitlog"), filepath.Join(b, "commitlog"))
	q := sameFiles(filepath.Join(a, "consumequeue"), filepath.Join(b, "consumequeue"))
	t.end = newWalker(a).end()
	t.queues, t.queueFiles, t.units = q.queues, q.logFiles, q.units
	if t.logFiles < 3 || t.queues < 3 {
		must.Fail("only %v: too little to prove anything", t)
	}
	return t
}

const unit = 20

// filler marks units that stand for nothing, at the start of a queue that began later than 0.
var filler = []byte{0, 0, 0, 0, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff}

func sameFiles(a, b string) (t tally) {
	files, queues := tree(a), map[string]bool{}
	must.Dof(rig.CompareFiles(files, tree(b)), "%s and %s", a, b)
	for name, file := range files {
		queues[filepath.Dir(name)] = true
		t.units += len(bytes.TrimRight(file, "\x00")) / unit
	}
	t.logFiles, t.queues = len(files), len(queues)
	return t
}

// partOf compares what part has with the same places of full: its log from its first file to its last record, and every
// queue unit of it that is no filler. Units of full that point into part's log must be in part.
func partOf(part, full string) (t tally) {
	w := newWalker(part)
	t.end = w.end()
	names := logFiles(w.dir)
	must.Hold(len(names) > 0, "%s has no log files", part)
	t.from, _ = strconv.ParseInt(names[0], 10, 64) // 20 digits
	files := rig.LogFiles(part, t.from, t.end)
	must.Dof(rig.CompareFiles(files, rig.LogFiles(full, t.from, t.end)), "%s and %s", part, full)
	t.logFiles = len(files)
	t.partOfQueues(filepath.Join(part, "consumequeue"), filepath.Join(full, "consumequeue"))
	return t
}

func (t *tally) partOfQueues(part, full string) {
	p := tree(part)
	f := tree(full)
	queues := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(p)) {
		t.queueFiles++
		queues[filepath.Dir(name)] = true
		for at := 0; at+unit <= len(p[name]); at += unit {
			u := p[name][at : at+unit]
			switch {
			case bytes.HasPrefix(u, filler):
				t.blank++
			case isZero(u):
			case at+unit > len(f[name]) || !bytes.Equal(u, f[name][at:at+unit]):
				must.Fail("queue file %s: unit %d of %s (%x) is not in %s", name, at/unit, part, u, full)
			default:
				t.units++
			}
		}
	}
	t.queues = len(queues)
	for _, name := range slices.Sorted(maps.Keys(f)) {
		for at := 0; at+unit <= len(f[name]); at += unit {
			u := f[name][at : at+unit]
			offset, size := int64(binary.BigEndian.Uint64(u)), int64(binary.BigEndian.Uint32(u[8:]))
			if size == 0 || offset < t.from || offset+size > t.end || bytes.HasPrefix(u, filler) {
				continue
			}
			if have := p[name]; at+unit > len(have) || !bytes.Equal(u, have[at:at+unit]) {
				must.Fail("queue file %s: unit %d of %s (%x) is not in %s", name, at/unit, full, u, part)
			}
		}
	}
}

func isZero(b []byte) bool { return len(bytes.Trim(b, "\x00")) == 0 }
