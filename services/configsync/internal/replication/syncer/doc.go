// Package syncer is the client side of synchronization. It keeps a slave's tables equal to the master's, and polls
// peers for a node that is about to lead.
//
//	Follow ─▶ find the master ─▶ session ─┬─▶ a watch stream per table: each change within a second
//	   ▲      among the peers             └─▶ the round, every minute: one Check for all tables, a Fetch for those that differ
//	   └── backoff with jitter ◀── NOT_MASTER, a lower epoch, no answer
//
// The four tables are independent: a failure of one does not delay another. A transfer is accepted if it is complete,
// newer than the local table, and of no lower epoch than known. table.ApplyMasterDelta merges it by the kind's rule,
// the registry saves and publishes it. Any other transfer is refused, counted by its reason, and leaves the table
// unchanged. A refused table is requested again with backoff; if a delta did not fit, the complete table is requested.
//
// Offsets of a new epoch are also refused while local ones are ahead of them. The master then polls this node, and
// resets those that count truncated messages. A standby takes consumer offsets only when its storage has the log that
// the master had with them.
//
// A round without change is one small request and one small answer. The slave requests only what it lacks, and the
// master keeps no state about it.
//
// RocketMQ's names: SlaveSynchronize#syncAll is the round, BrokerOuterAPI the calls; syncMetadataReverse is Pull.
//
// What this package does not do: it decides no merge, writes no file, and does not know why this node is a slave.
package syncer
