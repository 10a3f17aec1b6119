// Command torture plays the scenes of automatic failover with real processes, sockets and signals. Each scene brings
// one kind of fault to one broker group under load, and holds the group to bounds on time. Faults that overlap at
// random are left to the simulation, deploy/e2e/sim.
//
//	writers ──▶ n0 ◀─ links ─▶ n1 ◀── readers
//	              ▲            ▲
//	              └── links ─▶ n2
//
// The nodes have ha.failover and the default times, in groups of three (required 1) and five (required 2), and in pairs
// with a witness; -layout chooses among the layouts of layout.go. In scenes that disturb the network, each node has
// links of its own to the ports of the other nodes and to its witness.
// Clients speak to the nodes directly, and the links between config sync nodes are not
// disturbed. The load is paced, so that scenes run side by side. With -form broker or mixed, all or some nodes are
// brokers, and a fault of a storage hits the whole process.
//
// scenes.go and pairs.go list the scenes. Each step of a scene is held to bounds:
//
//   - how often the master changes: a probe puts to every node up to ten times a second, and notes who answers PUT_OK
//   - the longest time without such an answer while N - required nodes are under no fault
//   - the longest pause of a producer of pkg/client (2 s more; no more at a planned change) and of a reader (5 s more)
//
// At the end of a scene the history is checked:
//
//   - a message answered PUT_OK is on every node exactly once, at the offset it was answered with
//   - a message that the client says is not stored is on no node, and none is stored twice
//   - each reader saw each message once and in queue order, and nothing that it saw has vanished
//   - logs and queues of all nodes are the same bytes, by checksum and by file
//   - no node died by itself, and all are in sync within 60 s
//
// The scenes of configsync.go harm config sync nodes alone. They also have consumers of pkg/client/consumer, which may
// skip nothing.
//
// The scene secure has rights, TLS, SYNC_FLUSH and retention. Its fresh log gets messages that wait, and is then filled
// beyond maxLogSize. The load is less than that size, so every message is checked before it is removed. It also checks:
//
//   - each confirmed delayed message is delivered; none early, none twice in the log, and no recalled one
//   - exactly the committed transactions are visible, once each, also those that were left to a check
//   - retention keeps each log at maxLogSize
//
// The command exits with 0 only when everything held; otherwise the data folder is kept. faults.log, beside the logs of
// a group's nodes, says what was done when; -v prints it.
package main
