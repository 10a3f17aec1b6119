// Package keyindex finds the log offsets of messages by topic and key, in RocketMQ's index files (FORMAT.md).
//
//	Add ──▶ keys ── Commit ──▶ slots and last entries, in memory ── Flush ──▶ index/<time>, tandem/keys
//
// It is a derived.Index. It holds the slots of the newest file in memory, 20 MB by default, however many files there
// are. Resume keeps what agrees with the log and removes the rest, which is then built again.
//
// RocketMQ's names: IndexService, IndexFile, IndexHeader, CommitLogDispatcherBuildIndex.
//
// What this package does not do: Find compares hashes, so its caller has to read each record and call Query.Matches.
// Tags, which RocketMQ indexes from 5.4 on, get no entries; those that are there stay.
package keyindex
