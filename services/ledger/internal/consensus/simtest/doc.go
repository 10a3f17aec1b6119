// Package simtest runs groups of consensus cores in one goroutine, under a seeded scheduler that loses, delays, repeats and
// reorders messages, cuts paths one way, pauses nodes, crashes them after any write, wipes and fills their disks, lets
// syncs fail or take long, bends clocks, purges logs and moves leadership. A quarter of the groups have async flush,
// and lose page caches. Wiped nodes get wrong peers, and some groups begin with an old release. An Operator also sets
// floors, recovers the group, changes its members, and bootstraps a new group beside nodes of the earlier one.
//
//	plan (from the seed) ──▶ world ──▶ node: inbox ─▶ core ─▶ Ready ─▶ write ─▶ send ─▶ publish ─▶ flush
//	                           ▲                                                  │
//	                           └──────────── network: late, twice, never ◀────────┘
//	after every step: check
//
// A flush runs beside its node, which takes further inputs meanwhile. A loss of power, of one node or of all at once,
// takes any part of the entries that are not flushed.
//
// Checked after every step: one leader a term, one vote a term and node (over wipes too), entries of one (index, term) are
// one and follow one another alike, a new leader holds all that was committed, what was published never changes and is
// durable on a quorum, terms and commit indexes only grow, reads show all that was published before they began. At the
// end all faults stop, and the group must agree and go on.
//
// No check is ever turned off. A node that loses its disk may give up its copies, but has every committed one again
// before a write gives it its vote. A recovery may give up only what its folder lacks. A change of members has a
// majority that takes entries.
//
// A run is a function of its Options: Run with the same ones gives the same result. Minimise drops what a failure does not
// need from its plan; the Failure prints how to replay it.
//
// What this package does not do: it proves nothing about files, gRPC or goroutines; node and entrylog have tests of
// their own.
package simtest
