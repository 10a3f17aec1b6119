package queuefile

import (
	"errors"
	"fmt"
)

// unshelvePiece is how much is copied from the shelf at a time, bytes.
const unshelvePiece = 4096 * UnitSize

// Shelved returns the entry that stands for the row's files; nil while they are on the disk.
func (r *Row) Shelved() *PackedQueue { return r.shelved.Load() }

// AddShelved counts the files that an entry stands for as found. The row has no others.
func (r *Row) AddShelved(e *PackedQueue) {
	r.Found = []Run{{r.Start(e.From * UnitSize), r.Start(e.To*UnitSize-1) + r.size}}
	r.shelved.Store(e)
	r.removeFolders() // a crash may have left them
}

// Shelve removes the row's files and folders. e has all that counts of them, and is read in their place.
func (r *Row) Shelve(e *PackedQueue) error {
	r.shelved.Store(e)
	r.moves.Add(1)
	return r.removeAll()
}

// Moved replaces the entry old, if the row still has it. Anybody may call it.
func (r *Row) Moved(old, e *PackedQueue) { r.shelved.CompareAndSwap(old, e) }

// Unshelve makes the files of a shelved row again; after an error it is still shelved. Each change of a row does so
// first.
func (r *Row) Unshelve() error {
	if r.Shelved() == nil {
		return nil
	}
	if err := r.pool.fsys.MkdirAll(r.dir, 0o755); err != nil {
		return fmt.Errorf("make queue folder: %w", err)
	}
	r.Made = true
	buf := make([]byte, unshelvePiece)
	for _, run := range r.all() {
		for start := run.Lo; start < run.Hi; start += r.size {
			if err := r.copyBack(start, buf); err != nil {
				return errors.Join(err, r.removeAll())
			}
		}
	}
	r.shelved.Store(nil)
	r.Unshelved = true
	return nil
}

// copyBack makes the file at start. After a crash only the last file of a queue is checked, so the others are synced.
func (r *Row) copyBack(start int64, buf []byte) error {
	h, err := r.pool.create(fileKey{r, start}, r.size)
	if err != nil {
		return err
	}
	end := r.Shelved().To * UnitSize
	for pos, to := start, min(start+r.size, end); pos < to && err == nil; pos += unshelvePiece {
		b := buf[:min(unshelvePiece, to-pos)]
		if err = r.ReadAt(b, pos); err == nil {
			_, err = h.f.WriteAt(b, pos-start)
		}
	}
	if err != nil {
		err = fmt.Errorf("write queue file: %w", err)
	} else if start+r.size < end {
		if err = h.f.Sync(); err != nil {
			err = ErrSync.With("queue", r.name()).Wrap(err)
		}
	}
	return errors.Join(err, r.pool.release(h))
}
