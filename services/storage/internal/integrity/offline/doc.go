// Package offline checks a store folder that is not in use, Tandem's or RocketMQ's, and changes nothing in it: `storage check`.
//
//	lock, shared ─▶ abort, checkpoint, lineage, summary, notes ─▶ files of log and queues ─▶ check.Records
//	                       └───────────── held against the end that was found ◀──────────────────┘
//
// Files are opened read-only and read by pread; what is missing, too short, or not readable is reported and counts as zeros.
// Damage and notes are distinguished (check.Finding.Note): a crashed folder that recovers by itself is not damaged, so a torn end
// after what was durable, units after the log and records without units are notes then. Ranges kept below rollback/ and repair/
// are listed as notes.
//
// What this package does not do: it looks into neither ConsumeQueueExt, config tables nor the ranges that are kept.
package offline
