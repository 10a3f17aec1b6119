// Package lite decides which member of a lite group gets which lite topic. Each pair of member and lite topic has a
// [State], which a [Change] or the start of a new coordinator ([Group.Resume]) alters.
//
// What this package does not do: it has no clock, lock or I/O, and knows no message or offset. All times are
// milliseconds since the start of the coordinator.
package lite
