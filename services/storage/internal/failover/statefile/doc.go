// Package statefile keeps the lineage of a storage on its disk: what was saved last, and whether a change has to be there before
// anything that it allows is done. It also knows which broker the folder belongs to (CheckOwner, Adopt).
//
// What this package does not do: it decides nothing about roles; it is used by one goroutine at a time.
package statefile
