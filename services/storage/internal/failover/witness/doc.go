// Package witness is the third voter of other pairs. It keeps one small file for each pair, has package epoch decide
// each request, and saves a change before it answers. FORMAT.md describes the file.
//
// A file that is gone or broken counts as none: the pair then gets a record with a new id, which elects no node before
// both nodes are in sync. An older copy of a file is never used, as it could elect a node that lacks messages.
//
// What this package does not do: it has no log, calls a node only to check a request, and knows no gRPC.
package witness
