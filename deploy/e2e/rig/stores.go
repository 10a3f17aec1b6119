package rig

import (
	"bytes"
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

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// CompareStores reports how two stores differ in their logs between two offsets, and in their queues.
func CompareStores(a, b string, from, end int64) error {
	return errors.Join(
		CompareFiles(LogFiles(a, from, end), LogFiles(b, from, end)),
		CompareFiles(QueueUnits(a, from), QueueUnits(b, from)),
	)
}

// CompareFiles returns the first difference between the files of two stores, which are given by name.
func CompareFiles(a, b map[string][]byte) error {
	for name := range b {
		if _, ok := a[name]; !ok {
			return fmt.Errorf("only the second has %s", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(a)) {
		first := a[name]
		second, ok := b[name]
		if !ok {
			return fmt.Errorf("only the first has %s", name)
		}
		if !bytes.Equal(first, second) {
			at := 0
			for at < min(len(first), len(second)) && first[at] == second[at] {
				at++
			}
			return fmt.Errorf("%s: %d and %d bytes differ first at byte %d", name, len(first), len(second), at)
		}
	}
	return nil
}

// LogFiles returns the files of a log between two offsets, by name.
func LogFiles(store string, from, end int64) map[string][]byte {
	dir := filepath.Join(store, "commitlog")
	files := must.Get(os.ReadDir(dir))
	out := map[string][]byte{}
	for _, f := range files {
		base := must.Get(strconv.ParseInt(f.Name(), 10, 64))
		if base < from || base >= end {
			continue // about to be removed, or made ahead
		}
		b := must.Get(os.ReadFile(filepath.Join(dir, f.Name())))
		out[f.Name()] = b[:min(int64(len(b)), end-base)]
	}
	return out
}

// UnitSize is the size of an entry in a queue file: offset, size, hash of the tag.
const UnitSize = 20

// readUnits returns a queue file without the hole at its end, and its size. To read such holes takes seconds.
func readUnits(path string) (b []byte, size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, err
	}
	defer f.Close() //nolint:errcheck // only read
	size = must.Get(f.Seek(0, io.SeekEnd))
	var end int64
	for {
		data, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			break
		}
		end = must.Get(f.Seek(must.Get(data, err), unix.SEEK_HOLE))
	}
	b = make([]byte, min(size, (end+UnitSize-1)/UnitSize*UnitSize))
	_, err = f.ReadAt(b, 0)
	return b, size, err
}

// QueueUnits returns the units of each queue of a store by topic/queue, from an offset of the log to the last unit.
func QueueUnits(store string, from int64) map[string][]byte {
	out, root := map[string][]byte{}, filepath.Join(store, "consumequeue")
	blank := map[string]int64{} // the hole at the end of a queue's newest file
	must.Do(filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		queue := must.Get(filepath.Rel(root, filepath.Dir(path)))
		b, size, err := readUnits(path)
		out[queue] = append(append(out[queue], make([]byte, blank[queue])...), b...)
		blank[queue] = size - int64(len(b))
		if errors.Is(err, fs.ErrNotExist) {
			return nil // retention has just removed it
		}
		return err
	}))
	none := make([]byte, UnitSize)
	for queue, b := range out {
		for bytes.HasSuffix(b, none) {
			b = b[:len(b)-UnitSize]
		}
		for len(b) >= UnitSize && int64(binary.BigEndian.Uint64(b)) < from {
			b = b[UnitSize:]
		}
		out[queue] = b
		if len(b) == 0 {
			delete(out, queue)
		}
	}
	return out
}
