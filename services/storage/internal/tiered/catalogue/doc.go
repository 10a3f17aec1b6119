// Package catalogue finds and reads the records that only the archive has, on a master or a slave. It implements
// store.Archive. The service's docs/ARCHIVE.md says what an operator sees, and states the memory and the requests.
//
// A read descends four levels:
//
//	level    says                                            is
//	view     where each queue begins, and which pages exist  in memory
//	page     which queue offsets each of its segments has    a local file (FORMAT.md)
//	index    which blocks a segment has                      in the bucket
//	block    the records                                     in the bucket
//
// A view and its pages never change. One goroutine, the indexer, makes new ones. It adds segments until the catalogue
// reaches the local log, and retention waits for that ([Catalogue.AwaitIndexed]). It also sweeps: it finds out which
// packs have expired, by the deletion markers and by the reads that miss a pack. Readers share three bounded caches.
//
// It promises that a record belongs to the node's own history, and to the queue since that last began at 0. It reports
// a message as absent only if it lies in a recorded gap, or is missing and has expired by a deletion marker or by the
// record of expiry. On any doubt, the reader has to wait, and the indexer looks for the missing objects until they are
// back.
//
// # Limits
//
//   - Version 0.5.0 has kept no record of expiry. A node that builds its catalogue takes an old segment of such an
//     archive for an expired one if its index and all its packs are missing, unless its pages for the former address
//     have it.
//   - If a queue began again within a gap or an expired segment, and its offsets have passed the earlier ones by the
//     next message that still exists, the earlier messages count as its own.
//
// What this package does not do: it writes nothing to the bucket, reads no tail, and checks no record beyond the
// checksum of its block.
package catalogue
