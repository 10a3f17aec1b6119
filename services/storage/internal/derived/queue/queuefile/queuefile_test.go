package queuefile

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

func TestPoolUnderLoad(t *testing.T) {
	const rows, limit, users = 20, 4, 6
	p := NewPool(memfs.New(), limit)
	all := make([]FileList, rows)
	for i := range all {
		all[i] = NewFileList(p, filepath.Join("/q", string(rune('a'+i)), "0"), 64)
		testkit.Must(t, all[i].WriteAt(bytes.Repeat([]byte{byte(i)}, 200), 0))
	}
	var wg sync.WaitGroup
	for u := range users {
		wg.Go(func() {
			rnd := rand.New(rand.NewPCG(uint64(u), 0))
			var b [8]byte
			for range 3000 {
				i := rnd.IntN(rows)
				if err := all[i].ReadAt(b[:], 8*rnd.Int64N(25)); err != nil || b[3] != byte(i) {
					t.Errorf("row %d: %v, %v", i, b, err)
				}
			}
		})
	}
	wg.Wait()
	if n := p.OpenCount(); n != limit {
		t.Errorf("%d files are open, the limit is %d", n, limit)
	}
	testkit.Must(t, p.Close())
	if err := all[0].ReadAt(make([]byte, 8), 0); !errors.Is(err, ErrClosed) || p.OpenCount() != 0 {
		t.Errorf("after close: %v, %d open", err, p.OpenCount())
	}
}

func TestShorten(t *testing.T) {
	full := bytes.Repeat([]byte{7}, 250)
	for pos := int64(10); pos <= 250; pos += 10 {
		fsys := memfs.New()
		p := NewPool(fsys, 4)
		r := NewFileList(p, "/q/T/0", 100)
		testkit.Must(t, r.WriteAt(full, 0))
		changed, err := r.Truncate(pos)
		testkit.Must(t, err)
		if changed != (pos%100 != 0 && pos < 250) {
			t.Errorf("at %d: changed %v", pos, changed)
		}
		if want := (pos + 99) / 100 * 100; r.ActiveRange != (FileRange{0, want}) {
			t.Errorf("at %d: files %v", pos, r.ActiveRange)
		}
		for at := int64(0); at < r.ActiveRange.Hi; at += 10 {
			b := make([]byte, 10)
			testkit.Must(t, r.ReadAt(b, at))
			if (b[0] == 7) != (at < pos) {
				t.Errorf("truncated at %d: byte %d is %d", pos, at, b[0])
			}
		}
		infos, err := fsys.ReadDir("/q/T/0")
		testkit.Must(t, err)
		if int64(len(infos)) != r.ActiveRange.Hi/100 {
			t.Errorf("at %d: %d files", pos, len(infos))
		}
		testkit.Must(t, p.Close())
	}
}

func TestTheFirstFileStaysWhenItIsTruncatedAtItsStart(t *testing.T) {
	p := NewPool(memfs.New(), 4)
	r := NewFileList(p, "/q/T/0", 100)
	testkit.Must(t, r.WriteAt(bytes.Repeat([]byte{7}, 250), 300))
	changed, err := r.Truncate(300)
	testkit.Must(t, err)
	if !changed || r.ActiveRange != (FileRange{300, 400}) {
		t.Errorf("changed %v, files %v", changed, r.ActiveRange)
	}
	testkit.Must(t, p.Close())
}

func TestAdoptKeepsTheRunThatLeadsThere(t *testing.T) {
	for start, want := range map[int64]FileRange{0: {0, 200}, 100: {0, 200}, 200: {0, 200}, 300: {300, 400}, 400: {300, 400}, 500: {500, 500}} {
		fsys := memfs.New()
		p := NewPool(fsys, 4)
		r := NewFileList(p, "/q/T/0", 100)
		testkit.Must(t, fsys.MkdirAll("/q/T/0", 0o755))
		for _, at := range []int64{0, 100, 300} {
			f, err := fsys.OpenFile(filepath.Join("/q/T/0", mappedfile.Name(at)), os.O_RDWR|os.O_CREATE, 0o644)
			testkit.Must(t, err)
			testkit.Must(t, f.Close())
			r.AddFoundFile(at, 0)
		}
		testkit.Must(t, r.KeepOnlyRangeAt(start))
		infos, err := fsys.ReadDir("/q/T/0")
		testkit.Must(t, err)
		if r.ActiveRange != want || int64(len(infos)) != (want.Hi-want.Lo)/100 {
			t.Errorf("from %d: files %v, want %v; %d on disk", start, r.ActiveRange, want, len(infos))
		}
		for _, i := range infos {
			if i.Size != 100 {
				t.Errorf("%s has %d bytes", i.Name, i.Size)
			}
		}
		testkit.Must(t, p.Close())
	}
}

// TestHolesStayHoles: only pages that hold something are written; what a written page takes up is the file system's matter.
func TestHolesStayHoles(t *testing.T) {
	const size = 6_000_000
	file, err := vfs.OS().OpenFile(filepath.Join(t.TempDir(), "file"), os.O_RDWR|os.O_CREATE, 0o644)
	testkit.Must(t, err)
	testkit.Must(t, file.Truncate(size))
	for _, at := range []int64{100, 40_000, 5_000_001} {
		_, err := file.WriteAt([]byte{1}, at)
		testkit.Must(t, err)
	}
	f := &written{File: file}
	changed, err := zeroFrom(f, 101, size)
	testkit.Must(t, err)
	if !changed {
		t.Error("nothing changed")
	}
	if want := []int64{40_000 &^ 4095, 5_000_001 &^ 4095}; !slices.Equal(f.at, want) {
		t.Errorf("written at %d, want %d", f.at, want)
	}
	b := make([]byte, size)
	_, err = f.ReadAt(b, 0)
	testkit.Must(t, err)
	if b[100] != 1 || bytes.Count(b, []byte{0}) != size-1 {
		t.Errorf("%d bytes are not zero", size-bytes.Count(b, []byte{0}))
	}
	if changed, err = zeroFrom(f, 101, size); changed || err != nil {
		t.Errorf("again: %v, %v", changed, err)
	}
	testkit.Must(t, f.Close())
}

// written notes where a file is written.
type written struct {
	vfs.File
	at []int64
}

func (w *written) WriteAt(p []byte, off int64) (int, error) {
	w.at = append(w.at, off)
	return w.File.WriteAt(p, off)
}
