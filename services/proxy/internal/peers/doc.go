// Package peers chooses the address that a route gives to a classic client for a broker group.
//
// Proxies that have the same reports of each other choose the same address for a client. Brokers choose the master's
// node. Separate proxies, and brokers without a master, share the clients by a rendezvous hash of the client's IP
// address. Another proxy is named only by its advertised address, or by its IP address on the network at which the
// client has connected. In doubt, a proxy names itself.
//
// What this package does not do: it has no clock and no network, and it cannot see a firewall.
package peers
