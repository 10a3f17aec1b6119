// Package apps is the applications of a simulated cluster: producers and consumers of both of RocketMQ's protocols.
// All that they see goes into a judge.History.
//
// The clients are written after the sources of RocketMQ's clients, and know only their address list and their routes.
// A classic client follows the Java client 5, which stays with one name server, or the Go client, which asks its name
// servers in turn. It reads routes and sends heartbeats every 30 s. Classic members divide and lock their queues, and
// pull ahead of their listeners. A gRPC client follows the Java client: it stays with one proxy until the connection
// ends, or until two heartbeats get no answer.
//
// The seed gives each stream its habits: several members that leave or crash, a gRPC push consumer, a filter, a slow
// listener, batches, bursts, slow local transactions, or a checker that is sometimes wrong. In all runs listeners fail
// now and then, and always on some messages.
//
// One topic has further classic consumers: one that broadcasts, keeps its offsets in a file and is away from time to
// time, and the members of new groups with consume.from=earliest. An ordinary day adds a broadcaster that is renamed at
// each start, and a plain pull consumer with its own offsets.
//
// A lite group has two simple or push consumers, which crash or leave and are replaced. Each has its own lite topic,
// and subscribes to sessions and gives them up, also with offset options and while its client lists its subscriptions.
// The producers turn from one session to the next, so that lite topics expire and their names are used again.
//
// RollOut gives the gRPC groups a wider filter, member by member. Every other message then has the new tag.
//
// Rush, ReadBacklog, Offer and SendOneWay are short, heavy loads with topics of their own. They keep what they see out
// of the history. The classic clients of Offer read their routes each second. A Site has the clients of a crowd
// run, whose classic members divide their queues once, and whose gRPC members acknowledge a batch in one call.
//
// What this package does not do: it leaves out the waits of real clients that no server can shorten. These are gRPC's
// long pauses between attempts to connect, its wait for a frozen address, and the lock that the classic Go client holds
// while it connects.
package apps
