// Package syncx has a lock for which a caller waits only until its context ends. Unlike a sync.Mutex it may be held
// over I/O: a disk or a peer that hangs holds up no caller beyond its deadline.
//
// What this package does not do: it does not interrupt the holder, and it promises no order among those who wait.
package syncx
