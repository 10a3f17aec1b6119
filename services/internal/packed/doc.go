// Package packed reads and writes the numbers and texts of chunks: varints as in protobuf, and UTF-8 after its length. Each value
// has exactly one encoding: a number with needless bytes is refused. So a value that was read is written as the same bytes.
//
// What this package does not do: it knows nothing of tables.
package packed
