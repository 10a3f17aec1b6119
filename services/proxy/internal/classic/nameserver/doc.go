// Package nameserver answers the requests of classic clients for routes, and steers the clients by them.
//
//	routes.go       the route of a topic
//	route_proxy.go  the proxy that a route names, and which clients may still have a route to this one
//	isolation.go    how clients leave a proxy that is cut off from the other nodes
//
// # Locks
//
// Conn.mu guards what is known of a client's routes, and goRouteHistory.mu what a Go client's requests have shown. No
// other lock is taken under either. Conn.ObserveRequest runs for each send and pull, and so sets only atomic flags.
//
// What this package does not do: it does not learn of the other proxies, which package peers does.
package nameserver
