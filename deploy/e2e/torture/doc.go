// Command torture runs whole storages as processes and mistreats them: a sync master and two slaves are killed with -9 and stopped
// with SIGSTOP, the links between them are cut, stalled and delayed, and masters are promoted and demoted, while clients put and read.
//
//	writers ──▶ n0 ◀─ proxies ─▶ n1 ◀── readers
//	              ▲              ▲
//	              └── proxies ─▶ n2
//
// Every node reaches each other node's gRPC port through a proxy of that pair, and its raw port through a proxy of that node; clients
// speak to the nodes directly. After each round everything is healed and the history is checked:
//
//   - a message answered PUT_OK is on every node exactly once, at the offset it was answered with
//   - a message that the client says is not stored is on no node, and none stands twice
//   - each reader saw each message once and in queue order
//   - with ha.refuseWithoutReplicas nothing that a reader saw vanished, without it nothing that was also answered PUT_OK
//   - logs and queues of all nodes are the same bytes, by checksum and by file
//   - each confirmed delayed message is delivered; none early, none twice in the log, and no recalled one
//   - exactly the committed transactions are visible, once each, also those that were left to a check
//   - retention keeps each log at maxLogSize
//   - no node died by itself, and all are in sync within 60 s
//
// Retention works all the time: a fresh log gets messages that wait, and is then filled beyond maxLogSize. The load of
// a round is less than that size, so every message is checked before it is removed.
//
// A cluster lives for a few rounds, then a fresh one follows, with refuseWithoutReplicas in every second one. The seed is printed;
// -seed repeats the same plan of faults, not the same interleaving. It exits with 0 only when everything held; otherwise the data
// folder is kept. It loses no disks and forces nothing: the in-process simulations do.
//
// With -form broker or mixed, all or some nodes are brokers, and a fault of a storage hits the whole process.
//
// # Without an operator
//
// With -failover or -scenes the nodes have ha.failover and the default times, in groups of three (required 1) and five
// (required 2), and in pairs with a witness; -layout chooses among those of layout.go. The load is paced, so that
// groups run side by side. Each node has its own proxies to each raw port and to its witness.
// Beside the history, each step of a scene is held to bounds:
//
//   - how often the master changes: a probe puts to every node up to ten times a second, and notes who answers PUT_OK
//   - the longest time without such an answer while N - required nodes are under no fault
//   - the longest pause of a producer of pkg/client (2 s more; no more at a planned change) and of a reader (5 s more)
//
// -scenes plays one kind of fault to each group; scenes.go and pairs.go list them. They have no retention
// and no messages that wait; those of configsync.go harm config sync nodes alone. -failover plays random faults
// that overlap and last up to three timeouts to each layout. There each storage has its config sync node,
// which is killed and frozen with it, and consumers of pkg/client/consumer may skip nothing. The links between config
// sync nodes are not disturbed. faults.log, beside the logs of a group's nodes, says what was done when; -v prints it.
package main
