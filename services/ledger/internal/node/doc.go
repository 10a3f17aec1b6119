// Package node runs one member of a ledger's group. It is the driver of a consensus.Core: it connects the core with
// peers, clients and the log, in the order that package consensus requires.
//
//	Deliver (peers) ─▶ inbox: control │ pushes │ calls ◀─ Propose, Read, Transfer, Bootstrap, Status
//	                     │ all of it, then the clock
//	                     ▼
//	          Step … calls … Tick ─▶ Ready ─▶ SaveHard, Truncate, Append ─▶ Send ─▶ publish ─▶ Advance
//	                                   ▲                                               │          │
//	                                   └─ Flushed ◀─ flusher: Sync ◀───────────────────┼──────────┘
//	           Committed ~> everybody      Epoch ~> who proposed in this leadership ◀──┘
//
// The goroutine of Run owns the core, and is called the loop. It works in rounds, and the diagram shows one round. A
// solid arrow leads to the next step. An arrow ~> leads from a watermark, a rising index that goroutines can wait for,
// to the callers that wait for it.
//
//  1. Other goroutines put the peers' messages and the clients' calls into the inbox. It has one queue for Appends
//     (pushes), one for all other messages (control), and one for calls.
//  2. The loop takes everything from the inbox, then reads the clock, and passes both to the core. While a flush is
//     running, it leaves the Appends in the inbox. The inputs that arrive during a round form the next round, whose
//     entries share one write.
//  3. The core returns the resulting work as a Ready. The loop writes to the log, sends the messages, publishes the
//     commit index, and calls Advance.
//  4. Publishing advances the watermark Committed, on which anybody may wait. A leader also advances the watermark of
//     its current leadership (Epoch). The callers that have proposed entries wait on that one, which fails them if the
//     leadership ends first.
//  5. If the Ready asks for a flush, the log is synced. Flushed reports that to the core, which leads to another Ready.
//
// With the setting "flush: sync", entries are durable before this node acknowledges them or counts itself for the
// quorum. A second goroutine, the flusher, syncs the log while the loop continues. The entries that arrive meanwhile
// share the next flush (group commit), so an append waits for the running flush and then for its own. While flushes
// take less than quickFlush, the loop performs them itself. If a flush hangs, the loop waits for it, and the group
// treats the node as down.
//
// With Options.Async, an entry is committed once it is in the page caches of a majority. The log is then synced at
// every FlushInterval.
//
// The inbox is bounded. Appends have one queue, and all other messages have another, so that bulk traffic cannot crowd
// out votes and heartbeats. A message that finds its queue full is dropped and counted; Raft will repeat it. A client's
// call that finds its queue full is refused with ErrBusy.
//
// While its disk is full, the node refuses proposals with the log's error, and drops Appends. A leader then tries to
// hand over to each of the other members in turn, with growing pauses. A member whose disk is also full declines. Some
// writes cannot be refused, such as the hard state. If one of them finds the disk full, the node stops answering and
// retries at every RetryFull. Any other failed write or sync ends Run, without a retry and without an acknowledgement.
//
// Purges run outside the loop, as far as Purgeable allows. So they delay no heartbeat, and can free space while the
// loop is waiting for it. The core learns of a purge at the beginning of the next round.
//
// This package corresponds to DLedger's DLedgerServer, which uses futures and a thread for each of its parts.
//
// What this package does not do: it knows neither gRPC nor files. Package peer implements Transport, and package
// entrylog implements Log.
package node
