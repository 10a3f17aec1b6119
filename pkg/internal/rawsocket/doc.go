// Package rawsocket reads and writes the TCP connections of gRPC, lanes, classic clients and replication. TLS lies above
// it. It adds what net.Conn lacks: many pieces of memory in one call, and a write that does not wait.
//
// In Tandem's servers on Linux, it does not announce its system calls to Go's scheduler. They never block, because the
// waiting is left to Go's poller. An announced call wakes the monitor thread of an idle process, which then polls every
// 20 µs, and that costs a lone message more than the call itself. Large transfers are announced, since an unannounced
// call holds up its processor and the garbage collector. In other programs, under the race detector, and on other
// systems, the calls are ordinary.
//
// What this package does not do: it leaves the connections of Windows and of the simulated network as they are.
package rawsocket
