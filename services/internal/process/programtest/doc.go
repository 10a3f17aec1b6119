// Package programtest gives a test the programs that it runs as processes.
//
// What this package does not do: it starts no program.
package programtest
