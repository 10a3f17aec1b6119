package queuefile

import (
	"errors"
	"fmt"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// unpackChunkSize is how many bytes are copied from the packed file at a time.
const unpackChunkSize = 4096 * UnitSize

// Packed returns the entry that replaces the queue's files, or nil while they are on the disk.
func (r *FileList) Packed() *PackedQueue { return r.packed.Load() }

// AddPacked counts the files that an entry replaces as found. The queue has no other files.
func (r *FileList) AddPacked(e *PackedQueue) {
	r.RangesFoundAtOpen = []FileRange{{r.FileStart(e.From * UnitSize), r.FileStart(e.To*UnitSize-1) + r.fileSize}}
	r.packed.Store(e)
	r.removeFolders() // a crash may have left them
}

// SwitchToPacked removes the queue's files and folders. The entry e has their units, and is read in their place.
func (r *FileList) SwitchToPacked(e *PackedQueue) error {
	r.packed.Store(e)
	r.timesPacked.Add(1)
	return r.removeFromDisk()
}

// ReplacePacked replaces the entry old, if the queue still has it. Any goroutine may call it.
func (r *FileList) ReplacePacked(old, e *PackedQueue) { r.packed.CompareAndSwap(old, e) }

// Unpack makes the files of a packed queue again; after an error it is still packed. Each change does that first.
func (r *FileList) Unpack() error {
	if r.Packed() == nil {
		return nil
	}
	if err := r.pool.fsys.MkdirAll(r.dir, vfs.DirMode); err != nil {
		return fmt.Errorf("make queue folder: %w", err)
	}
	r.DirChanged = true
	buf := make([]byte, unpackChunkSize)
	for _, run := range r.allRanges() {
		for start := run.Lo; start < run.Hi; start += r.fileSize {
			if err := r.unpackFile(start, buf); err != nil {
				return errors.Join(err, r.removeFromDisk())
			}
		}
	}
	r.packed.Store(nil)
	r.NewlyUnpacked = true
	return nil
}

// unpackFile makes the file at start. After a crash only the last file of a queue is checked, so the others are synced.
func (r *FileList) unpackFile(start int64, buf []byte) error {
	h, err := r.pool.create(fileKey{r, start}, r.fileSize)
	if err != nil {
		return err
	}
	end := r.Packed().To * UnitSize
	for pos, to := start, min(start+r.fileSize, end); pos < to && err == nil; pos += unpackChunkSize {
		b := buf[:min(unpackChunkSize, to-pos)]
		if err = r.ReadAt(b, pos); err == nil {
			_, err = h.file.WriteAt(b, pos-start)
		}
	}
	if err != nil {
		err = fmt.Errorf("write queue file: %w", err)
	} else if start+r.fileSize < end {
		if err = h.file.Sync(); err != nil {
			err = ErrSync.With("queue", r.queueName()).Wrap(err)
		}
	}
	return errors.Join(err, r.pool.release(h))
}
