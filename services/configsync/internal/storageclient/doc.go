// Package storageclient asks the node's storage whether it is master and in which epoch (RoleWatcher), where its queues
// begin and end, and which message of a queue was stored when (Client). Client also reads and puts the coordinator's
// retries.
//
// Only the storage is promoted: the tables' master is where the log's master is. The storage's role counts until it has
// been silent for a while, so that a restart of the storage is no change of role.
//
//	answer: a master that accepts writes ─▶ master, epoch, epoch history
//	answer: anything else ────────────────▶ slave, with the reason
//	no answer for SilenceTimeout ─────────▶ slave, STORAGE_UNREACHABLE
//
// Client caches the ends of queues, so that a commit at or below a known end costs no call. The ends only grow within
// an epoch. ClearCache drops them at its end.
//
// RocketMQ has broker and config in one process; this is the seam that replaces it.
//
// What this package does not do: it decides nothing.
package storageclient
