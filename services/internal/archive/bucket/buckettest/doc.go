// Package buckettest has a bucket in memory for tests. It counts its requests, and fails them as a test asks.
//
// What this package does not do: it has no time limit of its own, so a frozen call ends only with its context.
package buckettest
