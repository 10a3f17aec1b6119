package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Errors of every FS. Other errors come from package io/fs (ErrNotExist, ErrExist, ErrPermission).
var (
	// ErrNoSpace: the disk, the quota or the inodes are used up. Nothing that was reported done is touched.
	ErrNoSpace = errdefs.New(errdefs.ResourceExhausted, "DISK_FULL", "no space left on the disk")
	// ErrNoDescriptor: the process, or the machine, has as many files and connections open as it may. Nothing was done.
	ErrNoDescriptor = errdefs.New(errdefs.ResourceExhausted, "TOO_MANY_OPEN_FILES", "no file can be opened").
			WithRetry(scarcePause).WithRemedy("raise the limit of open files (ulimit -n), or close connections; it goes on by itself")
	// ErrNoMemory: the file cannot be mapped. Nothing was done.
	ErrNoMemory = errdefs.New(errdefs.ResourceExhausted, "NO_MEMORY_TO_MAP", "no memory to map a file").
			WithRetry(scarcePause).WithRemedy("raise the limit of the address space (ulimit -v, vm.max_map_count); it goes on by itself")
	// ErrLocked: another process, or another FS value in this one, holds the lock.
	ErrLocked = errdefs.New(errdefs.FailedPrecondition, "FOLDER_LOCKED", "the folder is in use by another process")
	// ErrLinkToNowhere is an ErrNotExist of Stat: the name is there, and is a link to what is not.
	ErrLinkToNowhere = fmt.Errorf("a link to nowhere: %w", fs.ErrNotExist)
)

// scarcePause is when to try again what the machine had no means for.
const scarcePause = 100 * time.Millisecond

// IsScarce reports whether err says that something is used up for now: space, descriptors or memory. The disk is well, what
// failed was not done, and can be tried again.
func IsScarce(err error) bool {
	return errors.Is(err, ErrNoSpace) || errors.Is(err, ErrNoDescriptor) || errors.Is(err, ErrNoMemory)
}

// The modes of all that Tandem creates. What exists keeps its mode, and the umask can only narrow them.
const (
	// DirMode and FileMode are for data. The owner's group may read it, as a backup agent or a pod's sidecar does.
	DirMode  fs.FileMode = 0o750
	FileMode fs.FileMode = 0o640
	// PrivateDirMode and PrivateFileMode are for secrets, and for exports, which land in any directory.
	PrivateDirMode  fs.FileMode = 0o700
	PrivateFileMode fs.FileMode = 0o600
)

// Brief is a flag of OpenFile: the file, or another one for it, is closed again soon. Such files are opened when there are no
// descriptors for others any more.
const Brief = 1 << 30

// FS is the seam between Tandem and a file system. All methods may be called concurrently. Names are paths as package
// os takes them; errors name the operation and the path.
type FS interface {
	// OpenFile opens name as os.OpenFile does (flags O_RDONLY, O_RDWR, O_CREATE, O_EXCL, O_TRUNC), and Brief.
	OpenFile(name string, flag int, perm fs.FileMode) (File, error)
	MkdirAll(dir string, perm fs.FileMode) error
	// ReadDir lists dir in the order of the names. OS leaves a directory lost+found out.
	ReadDir(dir string) ([]Info, error)
	Stat(name string) (Info, error)
	// Rename replaces newName; it is durable only after SyncDir of both directories.
	Rename(oldName, newName string) error
	// Exchange swaps two files in one step; it is durable only after SyncDir of both directories. Without Linux, or on
	// a file system that cannot do it, the error is errors.ErrUnsupported.
	Exchange(a, b string) error
	// Remove deletes a file or an empty directory; durable only after SyncDir.
	Remove(name string) error
	RemoveAll(name string) error
	// SyncDir makes the entries of dir durable.
	SyncDir(dir string) error
	// Lock takes an exclusive lock on byte 0 of name, which it creates; ErrLocked when somebody has it. Close of the
	// result releases it; the end of the process does too.
	Lock(name string) (io.Closer, error)
	// LockShared takes a shared lock on byte 0 of name, which must exist and is not changed: no process gets the exclusive one
	// while it is held. ErrLocked when somebody has that.
	LockShared(name string) (io.Closer, error)
	// FreeSpace returns the bytes that an unprivileged process can still write below dir.
	FreeSpace(dir string) (int64, error)
	// UsedSpace returns the bytes that all files take up on the disk of dir.
	UsedSpace(dir string) (int64, error)
}

// Info describes one directory entry.
type Info struct {
	Name    string // last element
	Size    int64
	Dir     bool
	ModTime time.Time
	// ID distinguishes a file from an earlier one of the same name: the inode; 0 where there is none.
	ID uint64
}

// File is an open file. Reads and writes at disjoint offsets may run concurrently.
type File interface {
	io.ReaderAt
	io.WriterAt
	// WritevAt writes bufs one behind the other at off with as few system calls as possible. It does not change bufs.
	WritevAt(bufs [][]byte, off int64) (int, error)
	// Size returns the length in bytes.
	Size() (int64, error)
	// Truncate sets the length; what is new reads as zeros and is not reserved.
	Truncate(size int64) error
	// Allocate reserves blocks for bytes [0, size) and raises the length to size where it is smaller; bytes that exist
	// stay. ErrNoSpace, and nothing reserved for good, when they do not fit. Where blocks cannot be reserved, it only
	// raises the length, and the file is no longer InPlace.
	Allocate(size int64) error
	// Zero makes bytes [off, off+n) read as zeros while their blocks stay reserved.
	Zero(off, n int64) error
	// Sync makes data and length durable (fdatasync). A failed Sync must never be retried: the pages may be gone.
	Sync() error
	// InPlace reports whether bytes that Allocate has reserved are overwritten where they are, so that a write
	// needs no new block.
	InPlace() bool
	// Map maps bytes [0, size), shared, for reading. A page that cannot be read is a SIGBUS: package mappedfile makes
	// an error of it.
	Map(size int64) (Mapping, error)
	// Fd returns the descriptor for sendfile; false where there is none.
	Fd() (uintptr, bool)
	Close() error
}

// PartSyncer is a File of which some bytes can be made durable without a wait for the others.
type PartSyncer interface {
	// SyncPart is Sync for bytes [off, off+n), which lie within the file. It may make other bytes durable too.
	SyncPart(off, n int64) error
}

// Mapping is a mapped file.
type Mapping interface {
	// Bytes is the mapped memory; it must not be touched after Close. Concurrent access needs the caller's order.
	Bytes() []byte
	// Blank puts zeros, for reading only, into the place of the pages of [off, off+n), which cannot be read; Restore has them
	// show the file again. Restore also frees their page tables, and others may use the memory meanwhile.
	Blank(off, n int64) error
	Restore(off, n int64) error
	Close() error
}

// Cache.Cached describes CacheStretch bytes, with a bit for each CacheBlock of them.
const (
	CacheBlock   = 4 << 10
	CacheStretch = 64 * CacheBlock
)

// Cache is a Mapping whose pages may have to come from a disk. A goroutine that touches such a page keeps its
// processor, and holds up the garbage collector, until the disk has answered. In these calls it does neither.
type Cache interface {
	// Cached returns which blocks of the stretch at off, a multiple of CacheStretch, need no disk. The lowest bit is
	// the first block.
	Cached(off int64) uint64
	// Request has the disk begin to read the pages of [off, off+n), and no others. It does nothing while the most
	// reads that are allowed wait for a disk.
	Request(off, n int64)
	// Await returns when the pages of [off, off+n) are in memory, or cannot be read. Call Request first.
	Await(off, n int64)
}
