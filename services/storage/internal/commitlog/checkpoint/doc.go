// Package checkpoint is RocketMQ's `checkpoint` file (StoreCheckpoint): 4,096 bytes that say which part of a store is durable, so that
// recovery after a crash need not read all of it. ../FORMAT.md has the bytes.
//
// Bytes that no field here covers are kept as they are, also fields of later RocketMQ versions. Tandem adds how far the
// log was flushed, to the byte, where a broker neither reads nor writes. A copy of RocketMQ's own time beside it shows
// whether a broker has used the folder since; then the flushed offset does not count.
//
// What this package does not do: it decides nothing and writes only when asked.
package checkpoint
