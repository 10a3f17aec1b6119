// Package mqadmin answers the requests that RocketMQ's tools send over the classic protocol: mqadmin, the Dashboard and
// the exporter. Handlers.Requests lists them with their rights, and unsupported.go has the refused ones.
//
// The proxy registers these requests with its classic.Server. That server checks the declared right before it calls a
// handler, and writes changes to the audit log. A handler asks the broker groups, and learns of clients through Server.
//
// What this package does not do: it holds no connection, saves nothing, and takes no part in sends and pulls.
package mqadmin
