// Package table holds the four tables of a broker as values: their versions, edits, deltas between versions, and the
// merge of a slave's table with the master's. FORMAT.md has the rules of merging.
//
//	            Edit ─▶ Finish ─▶ next Table ─┬─▶ DeltaSince(version): Delta, deletions explicit
//	Table ──────┤                             └─▶ FullDelta: everything, with what is known of deletions
//	            └─ ApplyMasterDelta (Tandem master), FollowJava (Java master), MergePeerTable (before leading)
//
// A Table is immutable: it is read without a lock, and the next version shares all equal parts with it. Each entry has
// the counter of the version that changed it last, so the cost of a delta depends on the delta and not on the table.
// ContentHash is the same on every node, in whatever order the content came. It detects incomplete
// tables, and two contents under one version.
//
// Memory grows with the entries and nothing else: 47 bytes for an offset (four queues to a key), 171 for a topic,
// measured by the benchmarks of package registry from 62,500 to 1,000,000. The number of tombstones is bounded: a node
// with a version older than the oldest tombstone gets the complete table.
//
// RocketMQ's names: DataVersion is entry.Version, SlaveSynchronize#syncAll's replacing and putAll are ApplyMasterDelta
// and FollowJava, ConfigManager's encode and decode are package jsonfile.
//
// What this package does not do: it has no clock (times are passed in), no lock and no file, and does not know who
// leads.
package table
