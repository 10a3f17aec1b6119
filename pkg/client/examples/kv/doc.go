// Package kv is a replicated key-value store, and the example of the package replica. Copy store.go, and change
// the commands.
//
// What this package does not do: it has no network interface, which is the application's part.
package kv
