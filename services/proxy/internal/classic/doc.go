// Package classic serves RocketMQ's classic (remoting) clients, as their name server and their broker.
// ../../docs/CLASSIC.md has the behaviour, and table.go lists the requests. Package mqadmin adds the requests of tools.
// Each request is verified by its own signature, and checked against the right that its table declares.
//
// Each connection has one goroutine, its reader (conn.go). The reader handles the requests that only change memory,
// which keeps their order, and gives the others to workers. Answers are queued, and written together (write.go).
// All that connections hold counts against one memory budget. Cursors and parked pulls have a second budget, which they
// share with the receives of gRPC clients.
//
// Each broker group (type Broker) has one stream to its coordinator for the members of all consumer groups, and one to
// its storage that wakes parked pulls. The streams open at their first use. Messages go through its node.Node.
//
//	send*.go                          sends, which are stored in their order of arrival for each connection and queue
//	overload*.go                      how clients are slowed, and when a send is refused
//	pull*.go, park.go, queue_ends.go  pulls, and long polling without a goroutine
//	cursor*.go, commits.go            a connection's position in each queue; package position has the rules
//	groups.go, roster.go, locks.go    the members of consumer groups at all proxies, and their queue locks
//	route*.go                         the name server: routes, and the proxy that they name
//	drain.go, isolation.go            how clients leave a proxy that stops, or that is cut off from the other nodes
//
// What this package does not do: it saves nothing, and has no POP consumption.
package classic
