// Package classic serves RocketMQ's classic (remoting) clients, as their name server and their broker.
// ../../docs/CLASSIC.md has the behaviour. This package only joins the subjects below it: table.go lists the requests,
// conn.go gives each request to its subject, and coordinator.go runs the streams that several subjects share.
// Each request is verified by its own signature, and checked against the right that its table declares.
//
// A package imports only packages of the lines below its own:
//
//	pulls       pulls, long polling, and a connection's position in each queue with its commits
//	groups      the members of consumer groups at all proxies, their filters and their queue locks
//	sends       sends, transactions, retries and replies
//	mqadmin     the requests of tools
//	nameserver  routes, and how clients leave a proxy that is cut off from the other nodes
//	clients     who is connected to which proxy, producer groups, and questions between proxies
//	requests    what every handler works with: the request, its rights, its answer and its log
//	brokers     the broker groups, with their addresses and the calls that several subjects make
//	wire        the protocol's codes, names, filters and records
//	transport   frames, writing, the memory budget and draining; it knows no request
//
// A subject has a Service for the whole proxy, and a Conn for each connection. The type conn holds these parts.
//
// Each connection has one goroutine, its reader. The reader handles the requests that only change memory, which keeps
// their order, and gives the others to workers. Sends and pulls begin on the reader too, and leave it only if they must
// wait. Answers are queued, and written together.
//
// # Locks
//
// A goroutine that holds one of these locks takes only those that come later. Each package lists its further locks.
//
//  1. Server.mu, for the set of connections. No lock of a subject is taken under it.
//  2. groups.Service.mu
//  3. clients.Service.mu, or the mu of one subject's Conn
//  4. transport.Conn.mu
//
// What this package does not do: it saves nothing, and has no POP consumption.
package classic
