// Package role decides whether this config sync node accepts changes, and prepares the node to become the master, like
// RocketMQ's BrokerPreOnlineService. The node follows the role of its storage.
//
//	        storage: master of epoch E accepts writes
//	┌───────┐ ─────────────────────▶ ┌─────────┐ tables complete, peers polled ┌──────────┐
//	│ slave │                        │ polling │ ────────────────────────────▶ │ writable │
//	└───────┘ ◀───────────────────── └─────────┘                               └──────────┘
//	 follows    storage: no master, or silent      ◀──── the epoch ends: changes wait or are refused,
//	 (syncer)                                            buffered commits are saved, then the node follows
//
// The diagram shows the three states of the node. Each arrow is a change of the state, labelled with its cause. An
// epoch is the period of one master, and later epochs have higher numbers.
//
// A new master accepts no change until it has completed these steps:
//
//  1. It polls each peer. It adopts a peer's table of topics or of consumer groups if that table is newer, and fetches
//     the offsets that differ.
//  2. It merges its own consumer offsets with the fetched ones. A table of offsets may date from an earlier epoch,
//     whose last messages were truncated from the commit log. Other messages now have those positions, and consumers
//     must still read them. So such offsets are valid only up to the point where the two logs diverge (see package
//     epochs).
//  3. It marks all tables with its epoch. Nodes that have copied these tables then refuse masters of lower epochs.
//
// In step 1, the node waits for its peers for up to TakeoverWait, and only briefly for peers that probes have shown to
// be down. It waits longer in three cases:
//
//   - If both the file and the backup of one of its tables are damaged, it waits for a peer with a complete table.
//   - If it has no tables although its commit log has messages, it waits for a peer that has tables, or for all peers.
//   - If it lacks confirmed changes of an earlier master, it likewise waits for a peer that has them, or for all peers
//     (see behind.go). Package replica explains why this keeps every confirmed change.
//
// The poll tells the peer the new epoch. The peer answers only when nothing from a lower epoch can change its tables
// any more: neither a client's change, nor a transfer from a master, nor the peer's own attempt to become master. So
// the answer contains everything that the new master needs from that peer.
//
// The peer saves the epoch before it answers (see package epochfile). Otherwise it could forget the epoch in a restart.
// If its storage were still the master of a lower epoch, the peer would then accept changes of topics and consumer
// groups, and lose them as soon as it follows the new master.
//
// While it is the master, the node keeps polling the peers that have not responded. It also polls any slave that
// reports higher offsets than the master has. It adopts the offsets of these nodes when they respond, so an offset that
// was committed on any node eventually reaches all nodes.
//
// What this package does not do: it does not choose the master. The storage does that, or the configuration if the node
// runs without a storage.
package role
