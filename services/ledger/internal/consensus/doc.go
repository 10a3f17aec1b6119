// Package consensus decides who leads a ledger and which of its entries are committed. It is Raft with the structure and names
// of DLedger.
//
// It is a pure state machine. Inputs are messages (Step), the passing of time (Tick) and requests of clients (Propose, Read,
// Transfer, Purge), each with the time of the caller's monotonic clock. The output is a Ready. The package does no I/O, starts
// no goroutine, reads no clock and takes its randomness from Config.Random. It keeps only the sizes and terms of entries, as
// runs of equal terms. Payloads pass through.
//
//	              silence for ElectionMin..ElectionMax          a quorum would vote        a quorum votes
//	FOLLOWER ───────────────────────────────▶ PRE_CANDIDATE ────────────────▶ CANDIDATE ──────────────▶ LEADER
//	 ▲  │ TakeLeadership: at once, as CANDIDATE   │  no quorum, timeout          │ refused, timeout         │
//	 │  └─────────────────────────────────────────┼────────────▶─────────────────┘                          │
//	 └──── a leader of the term, a higher term ───┴─────────────────────────────── no quorum answers ◀──────┘
//
// A leader has one push.Dispatcher (EntryDispatcher) per follower. The types that all share are in package raft.
//
// # The driver
//
// One goroutine owns a Core and repeats:
//
//  1. Take what is in the inbox, then read the clock, then call Step, Tick, Propose and so on with it. The order matters: leases
//     rest on the clock being read after the input came. It must be monotonic and go on while the machine sleeps
//     (CLOCK_BOOTTIME); clocks may differ in rate by half of LeaseMargin / ElectionMin. Messages come before ticks, so that a
//     node that was paused handles waiting messages before it concludes that the leader is gone.
//  2. Call Ready.
//  3. Save: Learned and HardState, synced, for a log above its term is refused at start; then Truncation, synced;
//     then write Entries.
//  4. Send Messages and Promises. An Append only names its entries. A transport that reads them later must drop the
//     message if the log was truncated since.
//  5. Publish Committed, Reads and Soft, log Alarms; on a change of Soft.Term or Role end the waits of the
//     leadership that is over.
//  6. Call Advance.
//  7. If the Ready says Flush, begin to sync the entries. Go on with 2 until Empty.
//
// The sync runs beside these steps, and its end is an input like the others (Flushed). Until then its entries count for
// nothing here: the core holds back acks and votes, and neither commits nor publishes the entries. A leader does push
// them, so that all members flush at the same time. A failed write or sync ends the node, without a retry.
//
// Messages may be lost, late, repeated and reordered.
//
// With flush: async the driver calls Flushed at once, and after the machine went down
// (not only the process) the node must be started with Voter false. At start the driver syncs what it found before New, for
// COMPARE will promise it; Committed above Last, falling terms and a peer list without the node are refused.
//
// # The rules
//
//	rule                                         Raft            DLedger (its section)             here
//	one vote a term, saved before it counts      5.2             not synced, errors dropped (11)   election.go; Promises
//	votes only for logs as new as one's own      5.4.1           handleVote                        upToDate
//	a leader commits by counting only own-term   5.4.2, fig. 8   any term, no no-op (6.4)          advanceCommit, becomeLeader
//	entries; a no-op opens each term
//	logs that share (index, term) share all      5.3             compares full entries, one by    Lineage.Floor, push
//	before: found by term hints                                  one (6.2)
//	only TRUNCATE removes entries, and never     -               no guard (3), any sender (7)      onTruncate
//	committed ones, nor those that this term's
//	leader is known to have
//	commit follows min(leader's, what matches)   5.3             capped to the end only (6.3)      commitTo
//	acks count for a term however late; refusals -               no sequence (11)                  Dispatcher.Seq
//	only for the exchange they answer
//	no push waits in a map: what does not fit is -               writeRequestMap (6.3)             nack
//	refused with the place where it would
//	pre-vote, no vote while a leader is alive    thesis 9.6      none                              preCampaign, leaderAlive
//	a leader without a quorum steps down         thesis 6.2      after 6 s                         tickLeader
//	reads by a round of heartbeats, or a lease   thesis 6.4      none: get answers anything (9)    readindex.go
//	transfer, with a limit to the lag            thesis 3.10     5.4                               transfer.go
//	a push quota, but not for a follower that a  -               also for that follower            markNeeded
//	commit or a transfer needs
//
// A lease relies on followers that start no election and grant no vote for ElectionMin after a message of the leader. TakeLeadership
// breaks that, and may arrive late, so a leader that has sent it uses no lease for the rest of its term. A node that starts also
// waits for ElectionMin, as it may have answered a leader before. Its answers report how long it still waits.
//
// # Wiped nodes
//
// A node without a hard state is not a voter: its votes and acks from before it was wiped are unknown. Only an operator's
// bootstrap makes it a voter at once. Otherwise it follows, and nothing it answers counts for a quorum.
//
// It becomes a voter again as follows. Every Heartbeat it asks all members for their terms (Rejoin). It waits until all have
// answered, and a leader whose term is no lower than any of the answers has reported the end of its log. When its own log
// matches up to that end and is on its disk, it saves a vote for that leader and is a voter.
//
// This is safe for two reasons:
//
//   - A candidate that may still use a vote of the wiped node reports its own term. So no such vote is of a higher term than the
//     leader's.
//   - Every quorum that committed an entry with the wiped node's help has another member that reports a term no lower than the
//     entry's. So the leader has all entries that the wiped node helped to commit.
//
// If more nodes are wiped than a quorum can spare, no leader is elected, and the operator decides.
//
// Its Config.Peers may be wrong. While no record says who the members are, the leader's heartbeats do, and it takes
// no vote as long as a voter reports other members than those that it counts with. Voters that differ in this refuse
// each other.
//
// # Identity
//
// Terms, indexes and ids mean nothing between two groups of one name, so every message has the raft.Identity of its
// sender. A blank node takes the identity of the first leader which reaches it, and an added node gets it with its key.
//
// A bootstrap of running nodes gives all the same settled id. Every other group begins without one: a group of an older
// release, of DLedger, or of folders that were bootstrapped one by one. Its leader draws an id if it has none, and
// followers save the id of their term's leader. The leader settles it when its record and its no-op are committed and
// every member has shown the id as a voter in this term. Each later leader is one of them or has followed one, so no
// other id is ever drawn or taken over. From then on a node with a term and another id, or none, is no member.
//
// A majority would not do: a member that was down would look like a node of another group. An older release
// shows no id, so the id is not settled before the last member is upgraded.
//
// # Changes of members
//
// An entry of Kind Members holds the whole Record. It counts from its append, falls back with a truncation, and a Reset
// brings the one of the base. Until the first one, the members are Config.Peers. Raft's thesis (4.1) argues why this is
// safe; these rules keep its premises:
//
//   - A change alters one voter at most. It is proposed only when the last one and the leader's own no-op are
//     committed. So all records that may be in force at one time have overlapping majorities, for votes, commits, read
//     rounds and leases alike, which are all counted by the newest record at each use.
//   - Every node takes pushes and grants votes whatever its own record says, as it may have missed a change. Only the
//     side that counts looks at roles and keys.
//   - A node stands only if its newest record names its id and key as a voter. The leader is never removed.
//   - A change needs a majority of the new voters that answers, has room and keeps up. Nothing could undo it otherwise.
//   - A non-voter gets committed entries only. Else it could hold the longest log, refuse a candidate whose record has
//     promoted it, and not stand itself.
//
// A node that is added draws a Key (Enlisted). It has promised nothing under it, so it needs no rejoin, and late
// answers of an earlier member with its id do not count for it. A wiped node takes the record's key when its rejoin
// ends. For that the newest record must be committed, all its members must have answered, and a majority of its voters
// must have done so with their promises intact. Else a leader that was cut off could revive an old group with members
// that were removed and wiped since.
//
// # Generations
//
// The operator's way out is to found a new generation on one survivor's log (HardState.Recovered). Messages of other
// generations are refused, so old members cannot harm it. All other members start empty, take the generation over, and
// become voters as wiped nodes do.
//
// They cannot vote before that, so the founder leads its term without an election, also after restarts, and does not
// step down for lack of a quorum. This is safe because no other node knows a lower term of this generation, and the
// founder appends nothing but its no-op. So a restart cannot make it write two entries under one index and term. Once
// a quorum has the no-op, the founder saves that it is an ordinary member. Only then does it commit and take proposals.
//
// Until then a rejoin needs no intact majority, as there is none. A member that has joined in this way does not stand
// until it has seen that commit, or a higher term. Else the group could go on without a founder that never hears of it,
// and that would begin the same generation a second time with members that were removed and wiped. If the founder is
// lost for good in between, the operator recovers again; no entry was acknowledged yet.
//
// # Purges
//
// Each node purges its own log, as far as Purgeable allows. A follower behind the leader's first entry begins anew at
// it (TRUNCATE with Reset). That loses nothing, as all before the first entry is committed.
//
// # What this package does not do
//
// No snapshots, and no change of members but by an operator. It does not check CRCs, names or addresses, and does not
// know what clients are answered. The simulation in simtest covers all of this.
package consensus
