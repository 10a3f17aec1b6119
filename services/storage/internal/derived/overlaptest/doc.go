// Package overlaptest checks that a writer leaves alone the bytes that a slow reader is reading.
//
// What this package does not do: it does not see reads of mapped memory.
package overlaptest
