// Package puts is the load of the key-value stores in the benchmark, so that both get the same one.
//
// What this package does not do: it knows no store, and measures nothing.
package puts
