package keyindex

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/rangelock"
)

const (
	dirName        = "index"
	summaryName    = "tandem/keys"
	summaryVersion = 1
	nameLength     = 17
	// chunk is how much of a file is read in one go, bytes: a multiple of pageSize and of entrySize.
	chunk = 16 * pageSize * entrySize / 4
)

// file describes one index file.
type file struct {
	Name string `json:"name"`
	header
	Sum uint32 `json:"crc"` // CRC-32 of its entries from 1 on

	size int64 // as found
}

// summary lists the files that are known to have every key of their part of the log.
type summary struct {
	Version int `json:"version"`
	Layout
	Files []file `json:"files"`
}

// folder is the index on disk.
type folder struct {
	fsys   vfs.FS
	root   string
	layout Layout
	lock   *rangelock.Lock // for all files
}

func newFolder(fsys vfs.FS, root string) folder {
	return folder{fsys: fsys, root: root, lock: rangelock.New()}
}

// Exists reports whether the store folder has, or had, a key index.
func Exists(fsys vfs.FS, root string) bool {
	_, err := fsys.Stat(filepath.Join(root, summaryName))
	infos, _ := fsys.ReadDir(filepath.Join(root, dirName)) // no folder, no files
	return err == nil || slices.ContainsFunc(infos, isIndexFile)
}

func isIndexFile(i vfs.Info) bool {
	return !i.Dir && len(i.Name) == nameLength && strings.Trim(i.Name, "0123456789") == ""
}

// nameAfter returns a name for a new file: the local time, or what follows last where the clock went back.
func nameAfter(last string, now time.Time) string {
	name := strings.Replace(now.Format("20060102150405.000"), ".", "", 1)
	if n, err := strconv.ParseInt(last, 10, 64); err == nil && name <= last {
		return fmt.Sprintf("%0*d", nameLength, n+1)
	}
	return name
}

func (d folder) path(name string) string { return filepath.Join(d.root, dirName, name) }

func (d folder) open(name string, flag int) (vfs.File, error) {
	return d.fsys.OpenFile(d.path(name), flag|vfs.Brief, vfs.FileMode)
}

// withFile calls use with the open file. No file stays open, so that its removal is noticed.
func (d folder) withFile(name string, flag int, use func(vfs.File) error) error {
	f, err := d.open(name, flag)
	if err != nil {
		return err
	}
	err = use(d.lock.Guard(f))
	return cmp.Or(err, f.Close())
}

// read fills b from a file; what the file is too short for is zeros.
func (d folder) read(name string, b []byte, pos int64) error {
	return d.withFile(name, os.O_RDONLY, func(f vfs.File) error {
		n, err := f.ReadAt(b, pos)
		clear(b[n:])
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	})
}

func (d folder) entry(name string, n int32) (entry, error) {
	var b [entrySize]byte
	err := d.read(name, b[:], d.layout.entryAt(n))
	return decodeEntry(b[:]), err
}

// list returns the files with their headers, oldest first.
func (d folder) list() ([]file, error) {
	infos, err := d.fsys.ReadDir(d.path(""))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var files []file
	for _, i := range infos {
		if !isIndexFile(i) {
			continue
		}
		var b [headerSize]byte
		if err := d.read(i.Name, b[:], 0); err != nil {
			return nil, err
		}
		files = append(files, file{Name: i.Name, header: decodeHeader(b[:]), size: i.Size})
	}
	return files, nil
}

// remove removes files durably.
func (d folder) remove(files []file) error {
	if len(files) == 0 {
		return nil
	}
	for _, f := range files {
		if err := d.fsys.Remove(d.path(f.Name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return d.fsys.SyncDir(d.path(""))
}

// loadSummary returns the zero value where there is no valid summary.
func (d folder) loadSummary() (summary, error) {
	b, _, err := durable.ReadChecked(d.fsys, filepath.Join(d.root, summaryName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, durable.ErrCorrupt) {
		return summary{}, err
	}
	var s summary
	if valid := json.Unmarshal(b, &s) == nil && s.Version == summaryVersion; !valid {
		s = summary{}
	}
	return s, nil
}

func (d folder) saveSummary(files []file) error {
	b, err := json.Marshal(summary{summaryVersion, d.layout, files})
	if err != nil {
		return err
	}
	name := filepath.Join(d.root, summaryName)
	if err := durable.MkdirAll(d.fsys, filepath.Dir(name)); err != nil {
		return err
	}
	return durable.WriteChecked(d.fsys, name, b)
}

// findLayout returns the layout of the files; where none shows it, the summary's layout, else RocketMQ's.
func (d folder) findLayout(files []file, saved Layout) (Layout, error) {
	standard := Layout{DefaultSlots, DefaultEntries}
	for _, l := range []Layout{saved, standard} {
		if l.Slots > 0 && slices.ContainsFunc(files, func(f file) bool { return f.size == l.fileSize() }) {
			return l, nil
		}
	}
	expected := cmp.Or(saved, standard)
	if len(files) == 0 {
		return expected, nil
	}
	l, err := d.inferLayout(slices.MaxFunc(files, func(a, b file) int { return cmp.Compare(a.size, b.size) }))
	if l.Slots == 0 || l.Slots == expected.Slots && l.Entries < expected.Entries { // the file may have lost its end
		return expected, err
	}
	return l, err
}

// inferLayout looks for the place where the entries of a file begin; the zero value where there is none.
func (d folder) inferLayout(f file) (Layout, error) {
	if f.Next < 2 || f.size > math.MaxInt32 || f.size%slotSize != 0 {
		return Layout{}, nil
	}
	b := make([]byte, chunk+entrySize)
	for pos := headerSize + f.size%entrySize; pos < f.size; pos += chunk {
		if err := d.read(f.Name, b, pos); err != nil {
			return Layout{}, err
		}
		for i := int64(0); i < chunk; i += entrySize {
			d.layout = Layout{int32((pos + i - headerSize) / slotSize), int32((f.size - pos - i) / entrySize)}
			unused, first := decodeEntry(b[i:]), decodeEntry(b[i+entrySize:])
			if d.layout.Slots == 0 || d.layout.Entries < f.Next || unused != (entry{}) ||
				first.hash <= 0 || first.offset != f.BeginOffset || first.prev != 0 {
				continue
			}
			if ok, err := d.endsAsHeaderSays(f); ok || err != nil {
				return d.layout, err
			}
		}
	}
	return Layout{}, nil
}

// endsAsHeaderSays reports whether the last entry of a file is where the layout has it, and its slot points to it.
func (d folder) endsAsHeaderSays(f file) (bool, error) {
	last, err := d.entry(f.Name, f.Next-1)
	if err != nil || last.hash < 0 || last.offset != f.EndOffset {
		return false, err
	}
	var slot [slotSize]byte
	err = d.read(f.Name, slot[:], headerSize+d.layout.slotAt(last.hash))
	return int32At(slot[:]) == f.Next-1, err
}
