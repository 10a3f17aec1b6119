// Package mqadmin answers the requests that RocketMQ's tools send over the classic protocol: mqadmin, the Dashboard and
// the exporter. Handlers.RequestTypes lists them with their rights, and unsupported.go has the refused ones.
//
// Package classic adds these requests to its table. It checks the declared right before it calls a handler, and writes
// changes to the audit log. A handler asks the broker groups, and learns of clients through package clients and
// Options. It keeps no state of a connection.
//
// What this package does not do: it holds no connection, saves nothing, and takes no part in sends and pulls.
package mqadmin
