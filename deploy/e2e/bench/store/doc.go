// Command store is one replica of the example's key-value store in a benchmark. deploy/e2e/bench starts it and gives it
// commands, in the way that deploy/e2e/internal/worker describes.
//
//	open      the replica: addrs, dir, after (its SnapshotAfter); it answers when it has caught up
//	load      puts: under, time
//	fill      the state: mib
//	busy      begins puts that go on beside the next commands: under
//	idle      ends them, and answers with the longest one; a put that has failed fails this command
//	snapshot  takes one, and purges the log
//	memory    the peak of the resident memory since the last such command, and what is resident without garbage
//	size      of the state
//
// What this package does not do: it starts no service and compares nothing.
package main
