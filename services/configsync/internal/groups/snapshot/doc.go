// Package snapshot encodes the state of a coordinator, and keeps it in a file. FORMAT.md describes the bytes.
//
// A Snapshot is a base followed by records of changes, so a node writes and sends only the newest record. The bytes up
// to the end of any record are an older snapshot. After a crash, a File therefore has the old or the new snapshot.
// Decode turns a snapshot into the State with which the next coordinator begins. The formats of older releases are
// read too. BackupProgress is the part that archives and backups keep.
//
// What this package does not do: it decides neither when a snapshot is taken, nor how much of one counts in the present
// log. It calls no peer.
package snapshot
