// Package peers is what a proxy knows of the other proxies, and how it shares its clients with them.
//
//	announce.go, directory.go   Proxies exchange reports through the config sync nodes.
//	registry.go, contents.go    A report that has not changed travels as its digest, in both directions.
//	sources.go                  A proxy reports to all nodes, but fetches the others' reports from a few.
//	usage.go                    A proxy lists its clients when a config sync node asks for them.
//	view.go, placement.go       These pure rules choose the proxy that a classic route names.
//	successor.go                A stopping proxy with local routes hands its clients over.
//	cutoff.go                   A proxy that is cut off from a serving master sends its clients away.
//	isolation.go                A proxy that most nodes do not answer makes its clients try other proxies.
//
// Proxies that have the same reports of each other choose the same address for a client. Brokers choose the master's
// node. Separate proxies, and brokers without a master, share the clients by a rendezvous hash of the client's IP
// address. Another proxy is named only by its advertised address, or by its IP address on the network at which the
// client has connected. In doubt, a proxy names itself.
//
// What this package does not do: it polls no broker group, which route does, and it cannot see a firewall.
package peers
