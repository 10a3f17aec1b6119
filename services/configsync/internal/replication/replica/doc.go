// Package replica decides when a change of config sync is safe. It polls the peers for a new leader, knows what each
// peer has saved, and has the only wait for peers, Confirmer.Await. rules.go lists what each change waits for.
//
// # When a change is safe
//
// In a broker group with automatic failover, an operator's confirmed change survives every fault that a confirmed send
// survives. Let k be the number of slaves that a send needs, which is 1 in a group of three nodes. A change is safe,
// and is confirmed, after three steps:
//
//  1. The leader has saved it. From then on it is in effect, whatever follows.
//  2. k peers have saved it, so it outlasts the loss of any k disks. The leader asks each peer at its listed address,
//     which is where the next leader will ask. So neither a clone of a peer's machine nor a standby counts.
//  3. The master's storage and k other storages have saved the change's version as committed, before
//     they promised a later epoch (committed.go).
//
// Step 3 is needed because the storages elect the master, and config sync only follows them. They may elect a node
// whose config sync lacks the change, while the peers that have it are down. Every election includes a storage that has
// the committed version, so the new leader knows what it lacks, and package role keeps it from leading until a peer has
// brought that. A node that lacks nothing leads even if all its peers are down. Step 3 comes after step 2, so that it
// never makes a group wait for a change that only a lost leader has had.
//
// The master of a pair with a witness has k = 0 while it confirms sends alone. It then confirms changes alone too, and
// its slave cannot be elected without it before the slave has the committed versions.
//
// If step 2 or 3 does not end in time, or the leader's epoch ends first, the result is ErrNotConfirmed. That also
// happens while only the peers' config sync processes are down, although sends are confirmed then. The change stays in
// effect, and a failover may or may not undo it. A repeat waits again, even if it finds nothing left to change. A reset
// does not fail: its answer names the peers that have not confirmed it.
//
// # What is not safe
//
//   - Commits of offsets, and the topics and groups that clients create automatically, wait for no peer. Clients repeat
//     them after a loss.
//   - Without automatic failover, topics and groups wait for no peer, and there is no step 3. The storages
//     record all versions by themselves within some seconds.
//   - The storages keep no versions of snapshots and delay offsets. A new leader gets those only from responding peers.
//     So package lite, whose subscriptions are in snapshots, already calls a change safe after step 2.
//   - A promotion by force gives up the changes that only silent nodes have, as it gives up their messages.
//
// # A new leader
//
// A Poll tracks which peers have answered a new leader. AskSilentPeers asks them once, Liveness says how long to insist
// on an answer, and Poll.RetrySilent goes on asking the silent peers afterwards.
//
// What this package does not do: it moves and merges no data. Followers fetch from their leader. The packages syncer,
// accounts and coordinator supply a VersionSource, and role, accounts and coordinator merge what a poll brings.
package replica
