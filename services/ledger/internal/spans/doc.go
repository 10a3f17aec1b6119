// Package spans turns the work of a ledger node into spans. The node's loop shows an Observer each message, each Ready
// and each step on the disk, so that package consensus needs to know nothing of traces.
//
//	appends.go    a sampled append on the leader, from the queue to COMMIT
//	flush.go      a flush, which may cover several writes
//	requests.go   a request to another member: the sender's span, and the receiver's span below it
//	returns.go    a follower's return: COMPARE, TRUNCATE and the catch-up
//	election.go   an election, from the leader's silence to the first write
//	transfer.go   the old leader's part of a transfer
//
// Work that belongs to no recorded trace allocates nothing here. services/ledger/docs/TRACES.md shows the trees.
//
// What this package does not do: it decides nothing for the node. All that it changes is a message's TraceParent.
package spans
