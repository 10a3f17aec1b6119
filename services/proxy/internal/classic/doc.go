// Package classic serves RocketMQ's classic (remoting) clients and mqadmin, as their name server and their broker.
// ../../docs/CLASSIC.md has the behaviour, and table.go lists the requests.
//
// A connection has one goroutine that reads. It carries out the requests that only change memory, which keeps their
// order, and starts a goroutine for each other one. Answers are queued, and written together. All that a connection
// holds counts against one budget of memory, except its cursors and the pulls that wait: these have no goroutine, and
// share another budget with receives (park.go). overload.go says how clients are slowed, and when a send is refused.
//
// Each broker group (type broker) has one stream to its coordinator for the members of all consumer groups, one to its
// storage that wakes held pulls, and the commits that are still to be made. The streams open at their first use.
//
// Sends and pulls go through the broker group's node.Node, with properties and records as bytes. The sends of a
// connection to one queue are stored in their order of arrival. A pull patches the stored records (records.go).
//
// The reader checks the sends of one read, and starts them together. A send gets a goroutine only if it has to wait
// before its first try, or if that try fails (send_group.go).
//
// A connection has a cursor for each queue that it pulls or commits (cursor.go). Package services/internal/position
// says when the coordinator checks it, and what follows.
//
// Each request is verified by its own signature, and checked against the right that the table declares for it.
//
// What this package does not do: it saves nothing, and has no POP consumption.
package classic
