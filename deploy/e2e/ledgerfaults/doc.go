// Package ledgerfaults runs whole ledgers as processes and mistreats them: three nodes are killed with -9 and stopped
// with SIGSTOP, the links between them are cut, held in one direction or both, and delayed, one of them finds its disk
// full, leadership is handed over, a member is removed and added again empty, and the log is purged, also beyond the
// end of a node that is down. Members are wiped and killed while they rejoin, and nodes of an earlier group of the same
// name start at their addresses. Meanwhile eight clients append and read.
//
//	clients ──▶ n0 ◀─ a proxy for each ─▶ n1 ◀── clients
//	             ▲     pair and way        ▲
//	             └──────────▶ n2 ◀─────────┘
//
// TestFaults plays rounds for -duration. A round is a few seconds of faults and at most 5,000 operations; then
// everything is healed, the nodes come to rest, and the history is checked:
//
//   - what was acknowledged stands where it was said to, what was refused stands nowhere, and nothing stands twice
//   - appends and reads (each sees everything acknowledged before it, on leader and followers) are linearizable: porcupine
//     finds an order of theirs that fits their times. An append of unknown fate may come at any time, in a later round too
//   - the committed logs of all nodes are the same, and no entry of an earlier round has changed
//   - no node ended by itself, and all come to rest within two minutes
//
// A cluster lives for a few rounds; at the end of its life every folder must pass `ledger check`, and a fresh cluster follows. The
// seed is printed; -seed and -first repeat the plan of faults, not the same interleaving. The disk that is filled is a tmpfs; where
// none may be mounted the summary says so.
//
// TestReplicas runs three replicas of a key-value store as processes (kvserver), for a quarter of -duration
// up to 150 s, and at least until each fault has happened. Eight callers put, swap and get; without an answer they
// repeat a command with its id at another replica. Leaders are killed and partitioned, while replicas are killed, cut
// off or wiped until a purge has overtaken them. Then a replica starts 150 ms away, one gets five times its capacity,
// a rolling release submits a new command too early, the disk is full, and a member is replaced. Porcupine must accept
// the history, and reject it with a local read at a replica that is cut off. The replicas must end equal. At last a
// recovery loses a command that they have applied: a running replica and one that was down must stop with
// ErrGenerationChanged, and a wiped one must go on. A replica that is cut off cannot read, but may still append at a
// leader whose address it was told.
//
// TestKillLeader kills the leader -kills times under load, and reports how long it took until the next leader
// acknowledged an append, as a ratio to the upper bound of the election timeout. TestIsolateFollower cuts a follower
// off for -duration, both ways and each way by itself. Its return must not raise the term, move the leader or fail an
// append.
//
// The other scenes play an operator's tasks, with the default times:
//
//	upgrade  a group of version 0.9.0 is upgraded node by node, and then a member is replaced. No append may fail. It
//	         needs the Git history
//	purge    -entries go through a log of -limit MiB while a follower is stopped. Files and memory stay bounded and the
//	         rate holds; the follower comes back by itself, and a restart is ready within 2 s
//
// What it does not do: it takes no power away from a disk (the simulations do), and it compares no throughput.
package ledgerfaults
