// Package archivedrange keeps the note that a log has an archived past. FORMAT.md describes its file.
//
// The master extends the note as its archive grows. Each follower takes over the note of its upstream, whether it has
// an archive.url or not. So a node can tell an archive that is new from one that is missing:
//
//   - A master does not record a gap for bytes that its archive has had ([Keeper.Archived]).
//   - A node without archive.url makes the readers of older messages wait ([Unreachable]).
//
// What this package does not do: it makes no request to a bucket, and does not know what has expired.
package archivedrange
