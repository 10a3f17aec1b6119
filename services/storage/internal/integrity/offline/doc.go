// Package offline checks a store folder that is not in use, Tandem's or RocketMQ's, and changes nothing in it: `storage
// check`.
//
//	lock, shared ─▶ abort, checkpoint, epochs, summary, intent ─▶ files of log and queues ─▶ check.WalkRecords
//	                       └───────────── compared with the end that was found ◀──────────────────┘
//
// Files are opened read-only. Bytes that are missing or unreadable are reported, and count as zeros. What the next
// start recovers from by itself is no damage (check.Finding.Harmless): after a crash, that is a torn end beyond the
// durable bytes, units beyond the log, and records without units. Neither are the ranges below rollback/ and repair/.
//
// What this package does not do: it checks neither ConsumeQueueExt, the config tables, nor the saved ranges.
package offline
