// Package chunk reads the topic table as the config sync service sends it: what has changed between two versions of it,
// or all of it, as a sequence of chunks. Package services/internal/metadata/tablechunk reads the frame of a chunk, and
// this package the topics in it.
//
// Only the settings that a storage obeys are read: permission, queue counts and the deduplication window.
//
// What this package does not do: it writes no chunks, and judges neither versions nor contents.
package chunk
