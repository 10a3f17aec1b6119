//go:build !linux || portable

package vfs

import (
	"bytes"
	"errors"
)

// Run is empty, because only Linux says whether the page cache has survived.
func Run(string) string { return "" }

// ReadCached returns false, because only Linux has a read that does not wait for the disk.
func ReadCached(File, []byte, int64) bool { return false }

// DataEnd returns size, as it does for a file system that does not name its holes.
func DataEnd(_ File, size int64) int64 { return size }

// FreeGradually does nothing, so Close frees the file at once.
func FreeGradually(File) {}

// Uncache does nothing.
func Uncache(File) {}

// reserve holds no descriptors back.
type reserve struct{}

var spare reserve

const sparesKept = 0

func (reserve) open(_ int, f func() error) error { return f() }

func (reserve) fill() {}

type cacheReader struct{}

func (o *osFile) ReadAt(p []byte, off int64) (int, error) { return o.f.ReadAt(p, off) }

func (o *osFile) WritevAt(bufs [][]byte, off int64) (int, error) {
	return o.WriteAt(bytes.Join(bufs, nil), off)
}

func (o *osFile) Allocate(size int64) error { return o.extendWithoutReservation(size) }

func (o *osFile) InPlace() bool { return false }

func (o *osFile) Zero(off, n int64) error { return o.zeroByWriting(off, n) }

func (o *osFile) Sync() error { return classify(o.f.Name(), o.f.Sync()) }

// Fd gives no descriptor, so that callers make none of their Linux system calls.
func (o *osFile) Fd() (uintptr, bool) { return 0, false }

func (osFS) Exchange(string, string) error { return errors.ErrUnsupported }
