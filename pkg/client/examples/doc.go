// Package examples has programs to copy, for ordered sends, shared consumers and transactions. They are in
// example_test.go, and `go test` runs them against a real broker.
//
// What this package does not do: it exports nothing.
package examples
