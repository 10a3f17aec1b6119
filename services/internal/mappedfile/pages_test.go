package mappedfile_test

import (
	"io/fs"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

// TestPages: the pages of stores that come fast are asked for ahead, and those of slow ones are not, as they would go to disk
// unwritten. It judges what is asked of the kernel, which may map more than that with one fault.
func TestPages(t *testing.T) {
	const large, page = 4 << 20, 4 << 10
	for name, c := range map[string]struct {
		pause int64 // between two pages, ms
		ready bool
	}{"fast": {0, true}, "slow": {60, false}} {
		t.Run(name, func(t *testing.T) {
			fsys := &asked{FS: memfs.New(), ready: map[int64]bool{}}
			q := open(t, fsys, "/q", mappedfile.Options{FileSize: large, Mapped: true, Reserve: true})
			f, err := q.Create(0, nil)
			testkit.Must(t, err)
			_, err = f.Writable()
			testkit.Must(t, err)
			var p mappedfile.Pages
			now, found := int64(1_700_000_000_000), 0
			for pos := int64(0); pos < large; pos += page {
				p.Use(f, pos, page, now)
				if pos >= large/2 && fsys.ready[pos] {
					found++
				}
				now += c.pause
			}
			if all := large / 2 / page; found == all != c.ready || !c.ready && found > 0 {
				t.Errorf("%d of %d pages were asked for", found, all)
			}
			testkit.Must(t, q.Close())
		})
	}
}

// asked is a file system that notes the pages which a mapping was asked to make ready.
type asked struct {
	vfs.FS
	ready map[int64]bool
}

func (a *asked) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := a.FS.OpenFile(name, flag, perm)
	return askedFile{f, a}, err
}

type askedFile struct {
	vfs.File
	a *asked
}

func (f askedFile) Map(size int64, write bool) (vfs.Mapping, error) {
	m, err := f.File.Map(size, write)
	return askedMapping{m, f.a}, err
}

type askedMapping struct {
	vfs.Mapping
	a *asked
}

func (m askedMapping) Populate(off, n int64) error {
	for at := off &^ 4095; at < off+n; at += 4096 {
		m.a.ready[at] = true
	}
	return m.Mapping.Populate(off, n)
}
