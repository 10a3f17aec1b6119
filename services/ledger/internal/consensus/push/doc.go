// Package push is the leader's side of replication. The leader has one Dispatcher (DLedger's EntryDispatcher) for each
// follower. A Dispatcher is a pure state machine that decides which message the follower gets next. These messages are
// called pushes: COMPARE, TRUNCATE, APPEND and COMMIT.
//
//	                                    hint: probe again, O(terms)
//	                                         ┌──┐
//	new leader, answer late, refused ─────▶ COMPARE ─── common entry is its end ──▶ APPEND (and COMMIT, when
//	                                         │                                      ▲    only the index moved)
//	                                         └─ it has more, or has nothing ─▶ TRUNCATE
//
// The diagram shows the states of a Dispatcher. Each arrow is a change of the state, labelled with its cause.
//
// COMPARE finds the last entry that both logs have in common. The leader first asks whether the follower has the
// leader's last entry. The follower answers with its nearest entry that could be common, and the leader continues from
// there. Each such step skips a whole term of one of the two logs.
//
// TRUNCATE removes the follower's entries after the common entry. If the leader has already purged entries that the
// follower lacks, TRUNCATE instead resets the follower: it empties its log and continues at the leader's first entry.
//
// APPEND streams batches of entries. Limits bounds the entries, bytes and batches that are in flight. If a batch is not
// answered in time, the Dispatcher returns to COMPARE. A successful answer to APPEND or COMMIT is valid for the rest of
// the term, however late it arrives. Any other answer changes neither State nor Match if the Dispatcher has entered a
// state anew since it sent the request (see Dispatcher.Seq).
//
// COMMIT carries only the commit index. While APPENDs are frequent, the next APPEND carries the index instead, and a
// COMMIT is sent only if no APPEND follows within Limits.CommitDelay.
//
// A Quota can also limit the rate of APPEND to a follower that is far behind. It delays no other message.
//
// What this package does not do: it does not count the quorum or advance the commit index. Package consensus does that,
// using Dispatcher.Acked.
package push
