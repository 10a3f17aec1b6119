// Package follow keeps a Tandem slave's tables equal to a Java master's. It is RocketMQ's SlaveSynchronize with the merge rules of
// package table.
//
//	Follow ─▶ may it? ─▶ 21 ─▶ 43 ─▶ 45 ─▶ 201 ─▶ Interval       each: complete answer ─▶ decoded ─▶ registry.FollowJava
//	   ▲                  │ refused, late, incomplete, garbage, too large, empty: counted by reason, the table stays as it was
//	   └──── backoff ◀────┘ and the next kind is asked for all the same
//
// A Java master sends complete tables only, and two of its versions are equal or different, never greater. Consumer and delay offsets
// that are lower than the local ones are counted, shown by Diff (Pull) and taken only with TakeLowerOffsets.
//
// Permit says whether a Java master may be followed now. Its error ErrHasEpochs ends Follow: the log has had a Tandem master, and a Java
// master lacks the changes that were made under it.
//
// What this package does not do: it does not look for the master, and takes no part of a table.
package follow
