// Package rawsocket reads and writes a plain TCP connection in the ways that net.Conn lacks: into and from many pieces
// of memory at once, and without waiting.
//
// On Linux it does not announce its system calls to Go's scheduler. They never block, because the waiting is left to
// Go's poller. An announced call wakes the monitor thread of an idle process, which then polls every 20 µs, and that
// costs a lone message more than the call itself. Under the race detector, and on other systems, the calls are
// ordinary.
//
// What this package does not do: it knows neither TLS nor the simulated network, and it does not close the connection.
package rawsocket
