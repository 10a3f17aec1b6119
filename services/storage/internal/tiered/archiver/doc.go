// Package archiver keeps a broker group's archive in object storage, by the rules of package archive. New bytes go up
// as small tails, and later as segments: an index, and packs of records. The service's docs/ARCHIVE.md describes what
// an operator sees, and states the memory and the requests.
//
// A session lasts while the node has one log and one role. A master's session has these main tasks, which share an
// inventory of the archive and are otherwise independent:
//
//	upload  lists the archive, and writes the epoch, gaps and tails
//	pack    writes segments, and uploads again what has been repaired
//	point   takes restore points, and writes each once the archive has its range
//	expire  marks and deletes, and keeps the record of what has expired
//	pin     pins the archives from which the group was restored
//	count   adds up the size
//
// Any other node only lists, when it starts and when retention asks ([Archiver.RemovableUpTo]). A master that stops
// makes a last upload ([Archiver.UploadAtShutdown]).
//
// What this package does not do: it takes no part in a send or a start, removes no local file, and serves no message
// from the archive.
package archiver
