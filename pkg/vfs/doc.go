// Package vfs is the seam between Tandem and the file system: what a store needs of a disk and nothing else.
//
// OS is the machine's file system. Package memfs has one on the heap for tests: it keeps what a power loss would keep
// and fails where a test asks for it. One conformance test runs on both.
//
//	commitlog, mappedfile, durable ...
//	            │ vfs.FS, vfs.File, vfs.Mapping
//	     ┌──────┴───────┐
//	vfs.OS()        memfs.New()
//	fallocate,      pages on the heap,
//	mmap, pwritev   crash clones, hooks, quota
//
// What is durable when: bytes and length of a file after File.Sync, the name of a file or directory after SyncDir of the
// directory that it is in. Nothing else is, whatever the disk may have done in the meantime.
//
// A full disk or an exhausted quota is ErrNoSpace wherever blocks are asked for. On ext4, XFS and tmpfs writes
// ask for none as long as Allocate reserved them before. Copy-on-write file systems (btrfs, ZFS, bcachefs) take a new block
// for each write, and so does XFS for a file that was copied by reference; see File.InPlace.
//
// At most 64 reads of a process wait for a disk at a time, in File.ReadAt and in Cache. What the page cache has is
// read at once, whatever waits.
//
// Lock is the lock of RocketMQ's StoreUtil and MessageStore (FileChannel.tryLock of byte 0): a Java broker and Tandem
// exclude each other, and so do two stores in one process.
//
// This describes Linux. On macOS and Windows, OS is for tools and development: it reserves no blocks and no
// descriptors, and on Windows it maps no file. The build tag "portable" selects the files for macOS on Linux, so that
// tests can run them.
//
// What this package does not do: it has no buffers, no retries of failed I/O and no notion of what is in the files.
package vfs
