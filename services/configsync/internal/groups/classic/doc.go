// Package classic keeps the classic consumers of a broker group. These consumers divide the queues among themselves, so
// they need the same list of members at every proxy, and a lock for each queue that they read in order.
//
// Each proxy reports its consumers over one stream (relay.go). The Registry joins the reports into one view per group,
// and decides whether the consumers or the sharing members of a group are served (registry.go). The consumers of a lost
// proxy stay listed until they have had time to find another proxy (absence.go, processes.go). The proxies carry the
// lists over to the next coordinator (roster.go). A queue has at most one owner, also across a crash (locks.go).
//
// All times are milliseconds since the start of the coordinator, and are passed in.
//
// What this package does not do: it reads no message and commits no offset. Package position decides where a consumer
// may read after a reset or a truncation.
package classic
