// Package rangelock keeps the bytes of a file from being read while they are written, which package vfs does not allow.
//
// The readers of queues and indexes hold no lock of the writer while they wait for the disk, and the writer goes back
// over visible bytes after a truncation and in a repair. One lock for a whole file would make each append wait for a
// reader that is far behind, so only a read and a write of the same bytes take turns.
//
// What this package does not do: it does not say whether the bytes that were read are still current.
package rangelock
