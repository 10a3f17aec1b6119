// Package dedup finds the first copy of a message that is put again, so that a master stores it once.
//
//	put ─▶ Prepare ─▶ Find: same put id? ─ no ─▶ same message in the topic's window? ─ no ─▶ append ─▶ Stored
//	                          │ yes                        │ yes
//	                          └────────▶ the first copy ◀──┘
//
// Both questions go to a hash table of log offsets, and the record at such an offset is compared with the put: a hash
// alone never drops a message. Whatever is lost, evicted or unreadable only means that a repeat is stored.
//
// Put ids (putids.go) cost a put that is no repeat a shared lock. The first repeat has the end of the log read for
// them. Ids of repeats are remembered, because their first try may still arrive.
//
// Windows (window.go) are followed in the log by every node, so a new master has them. Their entries are also written
// to files (FORMAT.md), which spare a start the reading of the log.
//
// Half messages are in no window, as a transaction that is rolled back stands in for no other one. Package delivery
// drops their repeats at the commit, and finds the first copy in a Commits.
//
// What this package does not do: it appends nothing, waits for no slave, and does not know whether a first copy was
// recalled or rolled back. Package store does that.
package dedup
