package faults

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Disk is a small file system of its own, for the node that is to find it full.
type Disk struct{ dir string }

// SmallDisk is a size with room for what a tortured node writes between two checks.
const SmallDisk = 64 << 20

// ErrNoDisk says that this process may not mount.
var ErrNoDisk = errors.New("no tmpfs may be mounted here; run as root, or under `unshare -Urm`")

// MountDisk mounts a tmpfs of so many bytes on dir.
func MountDisk(dir string, size int64) (*Disk, error) {
	err := syscall.Mount("tandem", dir, "tmpfs", 0, fmt.Sprint("size=", size))
	switch {
	case err == nil:
		return &Disk{dir}, nil
	case errors.Is(err, syscall.EPERM), errors.Is(err, syscall.EACCES), errors.Is(err, syscall.ENODEV):
		return nil, ErrNoDisk
	}
	return nil, fmt.Errorf("mount a tmpfs on %s: %w", dir, err)
}

func (d *Disk) ballast() string { return filepath.Join(d.dir, "ballast") }

// Fill takes all the room that is left, to the last byte.
func (d *Disk) Fill() error {
	f, err := os.OpenFile(d.ballast(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	for size := 1 << 20; size > 0 && err == nil; {
		if _, err = f.Write(make([]byte, size)); errors.Is(err, syscall.ENOSPC) {
			size, err = size/2, nil
		}
	}
	return errors.Join(err, f.Close())
}

// Free gives the room back.
func (d *Disk) Free() error {
	if err := os.Remove(d.ballast()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Close unmounts the disk. Nothing of it is left.
func (d *Disk) Close() error { return syscall.Unmount(d.dir, 0) }
