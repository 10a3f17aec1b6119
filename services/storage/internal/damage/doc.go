// Package damage keeps the list of damaged places in this node's log and queues. The node serves the rest.
//
// The recovery at the start, the dispatcher and scrubs add what they find. A read that fails asks the Inspector,
// which examines that one place, so that a wrong offset or a race with retention is not taken for damage.
// A scrub that has read a range to its end, a repair and a
// truncation remove what is no longer there. Status and a metric show the rest.
//
// The list is in memory. After a restart, damage below the range that the recovery reads is known again once a read or a scrub finds
// it. The number of places is bounded; those beyond it are only counted, and the count may be too high.
//
// What this package does not do: it searches no log and repairs nothing (packages check and repair do).
package damage
