// Package tablechunk writes and reads the chunks in which a table of config sync, or a change of one, travels: to
// other config sync nodes, into the journal, and to the storage. FORMAT.md of
// services/configsync/internal/tables/table/chunk has the bytes.
//
// The chunks of one change form a sequence. Each has a checksum, its number, and the sequence's [Head]. A
// [SequenceReader] takes them in order, and is complete only if no chunk, entry or deletion is missing.
//
// What this package does not do: it knows no keys and values of entries. Its callers write and read those: config sync
// for all four tables, and the storage for the part of a topic that it obeys.
package tablechunk
