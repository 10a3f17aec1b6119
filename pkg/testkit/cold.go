package testkit

import (
	"io/fs"
	"sync"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// ColdDisk has a file that is not in the page cache. In a mapping, its pages are zeros until vfs.Cache has
// brought them in, so that a reader who would take a page fault gets wrong bytes.
type ColdDisk struct {
	vfs.FS

	Name string // of that file
	// Waits, if set, is called by each Await before it returns.
	Waits func()

	mu     sync.Mutex
	counts ColdCounts
}

// ColdCounts say what a ColdDisk was asked.
type ColdCounts struct {
	Bytes     int64 // read from the disk
	Requests  int   // that had to read some
	Unasked   int   // blocks that were awaited and not requested: a kernel would read around them
	Questions int   // calls of Cached
}

// Counts returns the counts since the last call.
func (d *ColdDisk) Counts() ColdCounts {
	d.mu.Lock()
	defer d.mu.Unlock()
	c := d.counts
	d.counts = ColdCounts{}
	return c
}

// OpenFile implements vfs.FS.
func (d *ColdDisk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	if err != nil || name != d.Name {
		return f, err
	}
	return coldFile{f, d}, nil
}

type coldFile struct {
	vfs.File

	disk *ColdDisk
}

func (f coldFile) Map(size int64) (vfs.Mapping, error) {
	m, err := f.File.Map(size)
	if err != nil {
		return m, err
	}
	return &coldMapping{Mapping: m, disk: f.disk, mem: make([]byte, size), blocks: map[int64]blockState{}}, nil
}

type blockState int

const (
	onDisk blockState = iota
	requested
	cached
)

type coldMapping struct {
	vfs.Mapping

	disk   *ColdDisk
	mem    []byte
	blocks map[int64]blockState // by position; guarded by disk.mu
}

func (m *coldMapping) Bytes() []byte { return m.mem }

func (m *coldMapping) Cached(off int64) (blocks uint64) {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	m.disk.counts.Questions++
	for i := range int64(64) {
		if m.blocks[off+i*vfs.CacheBlock] == cached {
			blocks |= 1 << i
		}
	}
	return blocks
}

func (m *coldMapping) Request(off, n int64) {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	c := &m.disk.counts
	before := c.Bytes
	for at := off - off%vfs.CacheBlock; at < off+n; at += vfs.CacheBlock {
		if m.blocks[at] == onDisk {
			m.blocks[at], c.Bytes = requested, c.Bytes+vfs.CacheBlock
		}
	}
	if c.Bytes > before {
		c.Requests++
	}
}

func (m *coldMapping) Await(off, n int64) {
	if m.disk.Waits != nil {
		m.disk.Waits()
	}
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	for at := off - off%vfs.CacheBlock; at < off+n; at += vfs.CacheBlock {
		if m.blocks[at] == onDisk {
			m.disk.counts.Unasked++
		}
		if m.blocks[at] != cached {
			m.blocks[at] = cached
			copy(m.mem[at:min(at+vfs.CacheBlock, int64(len(m.mem)))], m.Mapping.Bytes()[at:])
		}
	}
}
