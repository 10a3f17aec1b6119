// Package transport reads and writes the frames of classic clients. The requests of all connections have one memory
// budget, and package overload has the budget for answers.
// It knows no request code. Its caller describes each request by Traits, which is all that draining needs.
//
// A request passes Reader.ReadHeader, Reader.ReadBody, Reader.BeginRequest and Conn.FinishRequest. Its answer is queued
// before the last of these. A connection has no goroutine for writing: whoever queues a frame while nobody writes is
// told so by the result mustWrite, and writes all that is queued until nothing is left.
//
//	reader.go, read.go, pacing.go  reading, and how a proxy that is short of CPU slows its clients
//	write.go, push.go              answers, and the proxy's own requests to a client
//	memory.go, buffers.go          the memory budget, and pooled buffers
//	drain.go                       how the clients of a stopping proxy leave without a failed send
//
// # Locks
//
// Conn.mu guards a connection's memory, its running requests, its unwritten frames and its state of draining. The pool
// of workers has a lock of its own. Only the lock of overload.Answers is taken under Conn.mu, so callers may hold any
// of theirs. For the same reason, the function that QueueEncoded calls must not take a lock.
//
// What this package does not do: it accepts no connection, checks no right, and logs nothing.
package transport
