// Package lane carries the message bytes between a proxy and a storage on TCP connections of their own, the lanes.
// HTTP/2 would put four goroutines and three copies on the way of each message. FORMAT.md describes the bytes.
//
// gRPC stays in control. Each lane belongs to one gRPC stream, which has passed the check of rights and has returned a
// ticket. The lane goes to the same port, with the same TLS, and ends when that stream ends. If the storage ends it,
// a lane of sends lasts as long as its handler, which still answers the sends under way.
//
// Nothing waits for a lane. A stream of sends begins on gRPC, and moves when its lane is open. A read takes a lane
// that is idle, and otherwise goes by gRPC. So a proxy simply stays on gRPC behind a relay that passes only HTTP/2.
// Reads in a recorded trace always go by gRPC, which makes their spans.
//
// A far storage gets no lane, so that the messages of each direction share one congestion window. The distance is
// measured before a lane opens. An open lane stays, however slow its path becomes.
//
// The proxy's side is Dialer, and the storage's side is Server.
//
// What this package does not do: it neither stores nor reads messages, and it does not look for the master. Lanes are
// no public interface, so a release may change their bytes together with the version in the greeting.
package lane
