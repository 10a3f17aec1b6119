// Package lite keeps the light queues of lite topics (%LMQ%$parent$name). There can be a million of them, and most
// have few messages, so they share two files (FORMAT.md) where other queues have two folders and a file each.
//
//	         Gather          Commit                  Save
//	record ---------> event --------> unit in memory ------> unit in the shared file, queue in the table's file
//
// The table is a function of the log. A message adds a unit, and a record of package liteexpiry removes queues. The
// time from a queue's first message to its removal is an incarnation. RocketMQ leaves no record of a removal, so there
// a message with queue offset 0 begins the next incarnation.
//
// Reading a part of the log again changes nothing, as each queue knows where its last message ends. A truncation that
// takes back the end of an incarnation has the log read from its first offset.
//
// RocketMQ's own files of these queues are written only for a hand-back (Export), and read only for what the log no
// longer says (Reconcile).
//
// What this package does not do: it does not decide what expires, and it reads no record.
package lite
