// Package retention removes old entries from the log of a ledger node: by age, by size, and below a floor that a call
// has set. All three are off until they are asked for.
//
//	floor ─┐
//	age ───┴─▶ as far as followers have copied ─┬─▶ as far as is committed ─▶ save keys ─▶ entrylog.Purge
//	size ───────────────────────────────────────┘
//
// Each node purges its own log, beside its loop. Only the floor is shared: package consensus carries it.
//
// An entry's age counts from when this node knew it to be committed. Entries have no time of their own, and the time of
// a file says nothing about a quiet log. So pairs of commit index and time are saved in tandem/times (see
// ../entrylog/FORMAT.md). Without that file ages count from the start, which keeps entries longer, never shorter.
//
// What this package does not do: it makes no snapshot. An application keeps its own state, and then sets the floor.
package retention
