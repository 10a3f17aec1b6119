// Package syncx has the locks and signals that package sync lacks: those for which a goroutine can wait in a select,
// beside its context.
//
//	Lock        a lock for which a caller waits only until its context ends
//	Wakeup      tells one goroutine to look again; several calls count as one
//	Event       happens once, for any number of goroutines
//	Broadcast   wakes all goroutines that wait for the next change
//	SharedWork  is done once for all callers that need it at about the same time
//
// What this package does not do: it does not interrupt the holder of a lock, and it promises no order among those who
// wait. A number that only grows is a watermark, which has its own package.
package syncx
