package queuefile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/rangelock"
)

// Pool keeps the most recently used files open. Its methods may be called concurrently.
type Pool struct {
	fsys    vfs.FS
	maxOpen int

	mu        sync.Mutex
	open      map[fileKey]*handle
	lru       handle // ring; next is the most recently used
	idleCount int    // open ones that are not in use
	closed    bool
	// removalCount counts the removals of files.
	removalCount int64
}

type fileKey struct {
	list  *FileList
	start int64 // byte offset of the file in the file list
}

// handle is an open file. All fields but f and key are guarded by Pool.mu.
type handle struct {
	key        fileKey
	file       *rangelock.File
	users      int
	dropped    bool // not in open any more: the last user closes it
	prev, next *handle
}

// NewPool makes a pool that keeps at most limit files open besides those in use.
func NewPool(fsys vfs.FS, limit int) *Pool {
	p := &Pool{fsys: fsys, maxOpen: limit, open: map[fileKey]*handle{}}
	p.lru.prev, p.lru.next = &p.lru, &p.lru
	return p
}

func (k fileKey) path() string { return filepath.Join(k.list.dir, mappedfile.Name(k.start)) }

// acquire opens an existing file. The caller releases the handle.
func (p *Pool) acquire(k fileKey) (*handle, error) {
	for {
		p.mu.Lock()
		e, closed, removed := p.acquireIfOpen(k), p.closed, p.removalCount
		p.mu.Unlock()
		if e != nil {
			return e, nil
		}
		if closed {
			return nil, ErrClosed
		}
		f, err := p.openFile(k, os.O_RDWR)
		if err != nil {
			return nil, fmt.Errorf("open queue file: %w", err)
		}
		if e, err := p.add(k, f, removed); e != nil || err != nil {
			return e, err
		}
	}
}

// create makes a file of size bytes, or resizes an existing one. The caller releases the handle.
func (p *Pool) create(k fileKey, size int64) (*handle, error) {
	p.mu.Lock()
	removed := p.removalCount // files are made and removed by one goroutine at a time
	p.mu.Unlock()
	f, err := p.openFile(k, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return nil, fmt.Errorf("make queue file: %w", err)
	}
	if err := f.Truncate(size); err != nil {
		return nil, errors.Join(fmt.Errorf("make queue file: %w", err), f.Close())
	}
	return p.add(k, f, removed)
}

// openFile opens a file. If no descriptor is free, it closes idle files of the pool.
func (p *Pool) openFile(k fileKey, flag int) (vfs.File, error) {
	for {
		f, err := p.fsys.OpenFile(k.path(), flag, vfs.FileMode)
		if !errors.Is(err, vfs.ErrNoDescriptor) {
			return f, err
		}
		p.mu.Lock()
		victim := p.takeOldestIdle(0)
		p.mu.Unlock()
		if victim == nil {
			return nil, err
		}
		if err := victim.file.Close(); err != nil {
			return nil, err
		}
	}
}

// add adds a file to the pool, unless another goroutine has added it first. removed is the count of removals from
// before f was opened. When files were removed since, f may be a removed file whose name a new file has now: add then
// closes f and returns nil.
func (p *Pool) add(k fileKey, f vfs.File, removed int64) (*handle, error) {
	p.mu.Lock()
	if p.removalCount != removed {
		p.mu.Unlock()
		if err := f.Close(); err != nil {
			return nil, fmt.Errorf("close queue file: %w", err)
		}
		return nil, nil
	}
	e := p.acquireIfOpen(k)
	if e == nil {
		e = &handle{key: k, file: rangelock.New().Guard(f), users: 1}
		p.open[k] = e
		p.linkAsNewest(e)
		f = nil
	}
	victim := p.takeOldestIdle(p.maxOpen)
	p.mu.Unlock()
	var err error
	if f != nil {
		err = f.Close()
	}
	if victim != nil {
		err = errors.Join(err, victim.file.Close())
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("close queue file: %w", err), p.release(e))
	}
	return e, nil
}

// acquireIfOpen takes a file that is open already. p.mu is held.
func (p *Pool) acquireIfOpen(k fileKey) *handle {
	e := p.open[k]
	if e == nil {
		return nil
	}
	if e.users == 0 {
		p.idleCount--
	}
	e.users++
	if p.lru.next != e {
		e.unlinkFromLRU()
		p.linkAsNewest(e)
	}
	return e
}

func (p *Pool) linkAsNewest(e *handle) {
	e.prev, e.next = &p.lru, p.lru.next
	e.prev.next, e.next.prev = e, e
}

func (e *handle) unlinkFromLRU() {
	e.prev.next, e.next.prev = e.next, e.prev
}

// takeOldestIdle takes out the least recently used file if more than most are open; the caller closes it. p.mu is held.
func (p *Pool) takeOldestIdle(most int) *handle {
	if len(p.open) <= most || p.idleCount == 0 {
		return nil
	}
	e := p.lru.prev
	for e.users > 0 {
		e = e.prev
	}
	p.drop(e)
	return e
}

// drop removes a handle from the pool. p.mu is held.
func (p *Pool) drop(e *handle) {
	e.dropped = true
	e.unlinkFromLRU()
	delete(p.open, e.key)
	if e.users == 0 {
		p.idleCount--
	}
}

func (p *Pool) release(e *handle) error {
	p.mu.Lock()
	e.users--
	closing := e.dropped && e.users == 0
	var victim *handle
	if e.users == 0 && !e.dropped {
		p.idleCount++
		victim = p.takeOldestIdle(p.maxOpen)
	}
	p.mu.Unlock()
	var err error
	if closing {
		err = e.file.Close()
	}
	if victim != nil {
		err = errors.Join(err, victim.file.Close())
	}
	if err != nil {
		return fmt.Errorf("close queue file: %w", err)
	}
	return nil
}

// closeRemoved closes a file that was removed, at once or after its last user.
func (p *Pool) closeRemoved(k fileKey) error {
	p.mu.Lock()
	p.removalCount++
	e := p.open[k]
	closing := e != nil && e.users == 0
	if e != nil {
		p.drop(e)
	}
	p.mu.Unlock()
	if closing {
		return e.file.Close()
	}
	return nil
}

// Close closes all files, those in use after their last user. Nothing can be opened afterwards.
func (p *Pool) Close() error {
	p.mu.Lock()
	p.closed = true
	var closing []*handle
	for _, e := range p.open {
		if e.users == 0 {
			closing = append(closing, e)
		}
		p.drop(e)
	}
	p.mu.Unlock()
	var errs []error
	for _, e := range closing {
		errs = append(errs, e.file.Close())
	}
	return errors.Join(errs...)
}

// OpenCount returns how many files are open.
func (p *Pool) OpenCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.open)
}
