// Package brokers has the broker groups as classic clients see them: the address at which a client reaches each, the
// calls to its nodes that several subjects make, and what is known of its coordinator.
//
// It has no locks. What changes is kept in atomic values, so any goroutine may call it under any lock, unless the call
// asks a node.
//
// What this package does not do: it knows no connection and no request. A subject keeps its own state for a broker
// group, by Broker.Index.
package brokers
