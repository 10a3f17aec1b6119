// Package push is the leader's side of replication: one Dispatcher per follower, DLedger's EntryDispatcher, as a pure state
// machine.
//
//	                                    hint: probe again, O(terms)
//	                                         ┌──┐
//	new leader, answer late, refused ─────▶ COMPARE ─── common entry is its end ──▶ APPEND (and COMMIT, when
//	                                         │                                      ▲    only the index moved)
//	                                         └─ it has more, or has nothing ─▶ TRUNCATE
//
// COMPARE asks for the leader's last entry. The answer names the follower's nearest one, and each round skips a complete term of
// one side. TRUNCATE removes the follower's own tail. If the leader has purged entries that the follower lacks, TRUNCATE makes it
// start with an empty log at the leader's first entry. APPEND streams batches, limited by entries, bytes and batches in flight. A
// batch that is not answered in time leads back to COMPARE. An ack counts for the rest of the term however late it comes, a
// refusal only for the exchange that it belongs to (Seq). While Appends are frequent, the commit index travels with the
// next one, and a COMMIT is sent only after CommitDelay.
//
// A Quota can also limit the rate of APPEND to a follower that is far behind. It delays no other message.
//
// What this package does not do: it counts no quorum and moves no commit index; package consensus does, with what Acked says.
package push
