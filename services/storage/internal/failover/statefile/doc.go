// Package statefile saves a storage's election state: the lineage, the site record and the records of promotions. It
// also knows which broker the folder belongs to (CheckOwner, ReassignFolder), and whether a save would work
// (ProbeWritable).
//
// What this package does not do: it decides nothing about roles; it is used by one goroutine at a time.
package statefile
