// Package clients knows which classic client is behind a connection, and reaches a client at any proxy. Questions,
// answers and departures go to the other proxies as notes, which a coordinator passes on. The package also has the
// producer groups of each connection, and sends it their transaction checks.
//
// # Locks
//
// Service.mu guards the ids of the clients, and the questions that await an answer. Conn.mu guards a connection's
// account and producer groups. The two are never held together. Under Conn.mu, only the lock of core.Core.Producers is
// taken.
//
// What this package does not do: it knows no consumer group.
package clients
