// Package ledger is the Go client of a Tandem ledger. It appends entries to a group's log, reads and follows the log, and manages the
// group's nodes. Compared with DLedger's DLedgerClient, its Appender reports whether an entry is stored, and its reads return all
// acknowledged entries.
//
//	c, err := ledger.Dial(ledger.Options{Addresses: []string{"10.0.0.1:20911", "10.0.0.2:20911", "10.0.0.3:20911"}})
//	defer c.Close()
//	r, err := c.Appender(ledger.AppenderOptions{}).Append(ctx, []byte("hello"))
//
// # Where an entry is
//
// An append has one of three outcomes:
//
//	(result, nil)            the entry is committed: a majority has it, and it stays.
//	(nil, ErrAppendUnknown)  the request was sent, and no answer came in time: the entry may be in the log, now or later.
//	(nil, other error)       the entry is not in the log.
//
// # Stored exactly once
//
// An Appender has a random id and numbers its entries, as has a shared stream. The group remembers the ids and numbers of its last entries. So an append that is
// sent again, to the same leader or the next one, is stored once, and by default every failure is retried until the deadline.
// AppenderOptions.NoKey leaves the numbers out. Then only entries that are certainly not in the log are sent again.
//
// To repeat an append after ErrAppendUnknown, or after its own restart, a program gets a Key from NewKey, saves it, and
// passes it to AppendWithKey or AppendBatchWithKey each time.
//
// A key names a recent commit index. So the first append after a pause asks for that index, which takes one round trip.
//
// # Many callers
//
// Appends that are made at the same time share a stream by themselves: what a call by itself costs is most of a small
// append. An only caller uses the stream too after 64 appends in a row that began at most 20 ms apart. Any other append
// that is alone, and one above 16 KiB, without a key, with a sampled trace or gRPC metadata, is a call by itself.
//
// A client has at most 8 MiB of appends and batches above 16 KiB under way. Further ones wait for their turn, which
// counts against their deadline, but not against Options.TryTimeout. A read's answer only has to begin within
// TryTimeout, and may take three quarters of the remaining time to cross the link.
//
// # The stream
//
// Sender gathers bodies into requests of AppendStream while the ones before are on their way; answers are cumulative:
//
//	Send ──▶ [ waiting ][ sent, not answered ] ──▶ callbacks, in the order of Send
//	           │    ▲            │
//	  Run:     └────│───────────▶ AppendStream of the leader
//	                └─ the stream broke: all of it again, to the next leader (NoKey: what was not sent)
//
// Waiting and sent entries together are bounded by MaxInFlight and MaxInFlightBytes; Send blocks while they are full.
//
// # Which node
//
// Appends go to the leader: the node that accepted the last one, the one that NOT_LEADER names, or the leader of the newest term when
// all addresses are asked. Reads go to the first address that answers, and after an error to the next. For a linearizable read the
// node asks the leader for the commit index. Admin talks to exactly one node.
//
// A Tail leaves a member that is silent or lacks entries which another one has, after about 2 to 4 s. While the client
// calls Append, its tails move to the leader, which has each entry first. A Local read may be arbitrarily old. Every
// reader must skip the entries whose NoOp is set.
//
// When the members of the group change, the client learns their addresses from the answers that it gets. One that makes
// no call while all nodes that it knows are replaced cannot.
//
// # Which group
//
// An old address may have a node of another group by now. A client chooses the group that most of its addresses show,
// when it first reads, appends or gives an order, and waits up to 2 s for them. It stays with that group: its appends
// and orders name it, and answers of other groups are not used. If the addresses showed several groups then, Purge,
// ChangeMembers and Transfer are refused with ErrGroupUnclear for as long as they do.
//
// If none of its own nodes answers in that time, the addresses alone cannot tell the client that it has met the wrong
// group. Set Options.Group where the address of a node can go to another ledger, and give each ledger a name of its own.
//
// # After a recovery
//
// `ledger recover` begins a new generation of the log, in which acknowledged entries may be missing. Every answer names
// its Generation. A client goes on with the newest that it has seen and never uses an older one again. An append
// that was under way may end as ErrAppendUnknown, and a Tail with ErrGenerationChanged.
//
// A reader that saves state must save a Position with it, and pass it in TailOptions. Then Tail also reports a recovery
// that happened while the reader was down, and a ledger that was bootstrapped anew. An index alone cannot show either.
//
// Entries and statuses are the generated types of tandem.ledger.v1: their comments say what each field means.
//
// What this package does not do: outside Run, Stream, a call of yours and gRPC itself, it starts goroutines only for
// shared streams, which end a second after the last append, and for the question before an append. It saves nothing, so
// a restarted program's appends are new ones unless it has saved their keys.
package ledger
