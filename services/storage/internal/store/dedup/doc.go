// Package dedup finds the first copy of a message that is put again, so that a master stores it once.
//
//	put ─▶ ScanLogFor ─▶ FindDuplicates: same put id? ─ no ─▶ same message in a window? ─ no ─▶ append ─▶ IndexStored
//	                                       │ yes                        │ yes
//	                                       └────────▶ the first copy ◀──┘
//
// Both questions go to a hash table of log offsets, and the record at such an offset is compared with the put: a hash
// alone never drops a message. Whatever is lost, evicted or unreadable only means that a duplicate is stored.
//
// Put ids (putids.go) recognise a client's retry. A first try only takes a shared lock. The first retry reads the ids
// at the end of the log. Ids of retries are remembered, because their first try may still arrive.
//
// Deduplication windows (window.go) recognise equal messages in a topic. Every node fills them from its log, so a new
// master has them. Their entries are also saved in files (FORMAT.md), so that a start need not read the log.
//
// Half messages are in no window, because the first copy may be rolled back. Package delivery drops their duplicates at
// the commit, with CommittedHalfIndex.
//
// What this package does not do: it appends nothing, waits for no slave, and does not know whether a first copy was
// recalled or rolled back. Package store does that.
package dedup
