// Package archivedrange remembers which range of a log has been archived, and where. FORMAT.md describes its file.
//
// The master extends the range as its archive grows. Each follower adopts the state of its upstream, whether it has an
// archive.url or not. So a node can tell an archive that is new from one that is missing:
//
//   - A master does not record a gap for bytes that its archive has had ([Tracker.Archived]).
//   - A node without archive.url makes the readers of older messages wait ([UnconfiguredArchive]).
//
// What this package does not do: it makes no request to a bucket, and does not know what has expired.
package archivedrange
