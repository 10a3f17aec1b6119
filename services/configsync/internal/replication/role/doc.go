// Package role decides whether this node takes changes, and prepares it to lead, like RocketMQ's
// BrokerPreOnlineService.
//
//	        storage: master of epoch E accepts writes
//	┌───────┐ ─────────────────────▶ ┌─────────┐ tables complete, peers polled ┌──────────┐
//	│ slave │                        │ polling │ ────────────────────────────▶ │ writable │
//	└───────┘ ◀───────────────────── └─────────┘                               └──────────┘
//	 follows    storage: no master, or silent      ◀──── the epoch ends: changes wait or are refused,
//	 (syncer)                                            buffered commits are saved, then the node follows
//
// A new master takes no change before it has done this, in this order:
//
//  1. It polls each peer, takes the newer table of topics and of groups, and pulls offsets that differ. It waits for
//     peers up to TakeoverWait, and only briefly for those that probes have shown to be dead. If both copies of one of
//     its own tables are broken, it waits for a complete one. If it has no tables beside a log with messages, it waits
//     for a peer that has some, or for all peers. It does the same if it lacks committed changes of an
//     earlier leader (behind.go). Package replica explains why that keeps every confirmed change.
//  2. It adopts its own offsets and the pulled ones. Each table counts up to where the log of its epoch and the present
//     log diverge (package epochs). The messages after that point are other ones now, so consumers must read them.
//  3. It stamps all tables with the epoch. Nodes that followed it then refuse masters of lower epochs.
//
// The poll reports the new epoch to the peer. The peer answers when no lower epoch can change anything there any more:
// no client's change, no transfer from a master, no other takeover. So the answer shows everything that this node has
// to know of the peer.
//
// The peer saves the epoch before it answers (package epochfile). Without that, a restarted peer whose storage does not
// know the epoch yet, and still leads in a lower one, would take changes of topics and groups that are lost when it
// follows.
//
// While it leads, the node goes on polling peers that did not respond, and polls a slave that shows higher offsets than
// its own. It adopts their offsets when they respond. So an offset that was committed anywhere counts everywhere in the
// end.
//
// What this package does not do: it promotes no node. The storage does, or the configuration of a node that runs
// without one.
package role
