// Package apps is the applications of a simulated cluster: producers and consumers of both of RocketMQ's protocols.
//
// They are written after RocketMQ's Java clients. A producer makes three tries of 3 s. A gRPC client stays with a proxy
// until a call fails there, as behind a balancer. A classic client stays with a name server while that answers, reads
// its routes every 30 s, and keeps its own position in each queue, also over a new connection. Listeners fail now and
// then, and always on some messages. All that they see goes into a judge.History.
//
// One topic has further classic consumers: one that broadcasts, keeps its offsets in a file and is away from time to
// time, and the members of new groups with consume.from=earliest.
//
// The groups of lite topics have two members each, which subscribe and unsubscribe, suspend, crash and are replaced.
// Their producers turn from one session to the next, so that lite topics expire and their names are used again.
//
// What this package does not do: it has no gRPC push consumer and no batches. A classic consumer is the only member of
// its group, so it divides and locks no queues.
package apps
