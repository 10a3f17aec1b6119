// Package node runs one member of a ledger's group. It connects a consensus.Core with peers, clients and the log, and drives it
// in the order that package consensus asks for.
//
//	Deliver (peers) ─▶ inbox: control │ pushes │ calls ◀─ Propose, Read, Transfer, Bootstrap, Status
//	                     │ all of it, then the clock
//	                     ▼
//	          Step … calls … Tick ─▶ Ready ─▶ SaveHard, Truncate, Append ─▶ Send ─▶ publish ─▶ Advance
//	                                   ▲                                               │          │
//	                                   └─ Flushed ◀─ flusher: Sync ◀───────────────────┼──────────┘
//	           Committed ~> everybody      Epoch ~> who proposed in this leadership ◀──┘
//
// One goroutine, Run's, owns the core. Inputs that arrive during a round form the next one, with one write for all of
// them. With flush: sync entries are durable before this node acknowledges them or counts itself for the quorum. The
// flusher syncs beside the loop, and the entries that arrive meanwhile share the next flush (group commit). So an
// append waits for the running flush and for its own. When a flush hangs, the loop waits for it, and the group treats
// the node as down. With Async the page caches of a majority are enough, and a sync follows every FlushInterval.
// While flushes take less than quickFlush, the loop makes them itself.
//
// The inbox is bounded. Control messages (votes, heartbeats, answers) have a lane of their own, so that bulk cannot silence
// the node. A message that finds its lane full is dropped and counted: Raft repeats it. A call is refused with ErrBusy.
//
// On a full disk the node refuses proposals with the log's error and drops pushes until there is space. A leader then hands over
// to a member that has space: it tries one after the other, with growing pauses, and members with a full disk refuse. If a write
// that cannot be refused meets the full disk, the node stops answering and retries every RetryFull. Any other failed write or
// sync ends Run, without a retry and without an acknowledgement.
//
// Purges run beside the node, as far as Purgeable allows, so that they delay no heartbeat and can free a node that
// waits for space. The core learns of them at the beginning of the next round.
//
// In DLedger this is DLedgerServer, with futures and a thread for each of its parts.
//
// What this package does not do: it knows neither gRPC nor files. Transport and Log are package peer's and entrylog's.
package node
