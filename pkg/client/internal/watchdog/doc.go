// Package watchdog ends a stream whose other side sends nothing although an answer is due.
//
// What this package does not do: it decides nothing about retries.
package watchdog
