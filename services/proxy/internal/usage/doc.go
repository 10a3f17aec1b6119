// Package usage counts what the clients of one proxy send, receive and are refused, and lists the clients and their
// accounts.
//
//	Conn ─▶ Counter, for each client id and account ─▶ Meter.Run, every 5 s: rates ─▶ Meter.Report
//
// A request finds its counter by the connection, and adds to it atomically. It shares no memory with the requests of
// other connections, and allocates nothing. The sums for clients and accounts are made only for a report.
//
// What this package does not do: it limits nobody, and knows nothing of other proxies.
package usage
