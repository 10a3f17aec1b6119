// Command load is the client of the benchmarks of puts and appends. deploy/e2e/bench starts it and gives it commands,
// in the way that deploy/e2e/internal/worker describes. It is also built with the client packages of older revisions, so it
// uses nothing of them that version 0.1.0 does not have.
//
//	put       messages to a storage: addr, under, body, acks, time, account, secret; plain: by calls, else by a stream
//	append    entries to a ledger: addrs, under, body, time, plain
//	replay    all entries of a ledger, by a tail: addrs, time
//	follow    one append after the other, each until a tail has it: addrs, body, time
//
// `under` is how many are under way at a time: callers that each wait for their own call, or on a stream one sender.
//
// What this package does not do: it starts no service and compares nothing.
package main
