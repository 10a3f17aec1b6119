// Package chunk turns a table.Delta into chunks of at most 1,024 entries and about a megabyte, and back. They go over
// the wire between Tandems one to a message, and one behind the other into the registry's journal. FORMAT.md has the
// bytes.
//
// Package services/internal/metadata/tablechunk has the frame of a chunk and the rules of their order; this package
// fills it with entries. DeltaAssembler returns a delta only after the last chunk. The entries of a complete table go
// into a new table as they come. A wrong chunk is an error, and nothing of its delta is kept.
//
// What this package does not do: it does not judge versions or contents, package table does.
package chunk
