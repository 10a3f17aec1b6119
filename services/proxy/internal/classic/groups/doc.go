// Package groups has the consumer groups of classic clients. It reports the members at this proxy to the coordinators,
// and learns from their views and rosters of the members at all proxies.
//
//	heartbeat.go, departure.go  how a member joins and leaves
//	groups.go, reports.go       memberships, and what goes to and comes from a coordinator
//	roster.go                   what is known of a client that has come from another proxy
//	state.go                    a client's place in its group and its filter, as a pull needs them
//	members.go, locks.go        the list of members for a rebalance, and the queue locks of orderly consumers
//
// # Locks
//
// Service.mu guards all groups, and also each connection's memberships, as a change of a group concerns several
// connections at once. It comes first. Under it, the package takes the lock of a StateCache, wakes pulls
// (pulls.Conn.mu), and charges memory or sends a notice (transport.Conn.mu). All other methods of Pulls are called
// without it.
//
// What this package does not do: it knows no offset and no position. It reaches them through the interface Pulls.
package groups
