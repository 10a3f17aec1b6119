// Package tcplink is a TCP link with faults, for tests (testkit.Proxy) and for the end-to-end harnesses.
//
// A Link passes connections on to its targets. It can refuse and cut them, and hold, delay or throttle their bytes.
// A tap sees what callers send.
//
// What this package does not do: it neither reorders nor damages bytes, and it knows no protocol.
package tcplink
