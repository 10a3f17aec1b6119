// Package idempotency takes clients' appends to the node. An append with a key is stored in the log exactly once, however often
// the client repeats it, also after a change of leader and a restart.
//
//	Append ─▶ queue ─▶ Run: known? ─ no ─▶ Propose(term) ───▶ Pending.Wait ~ committed
//	                         │ yes: its index                        │
//	                         ▼                                       ▼
//	                window: keys of the last entries ◀─ follow ─ committed entries (log)
//
// A key is the client's random id and a number that the client chose. It follows the body in the entry (FORMAT.md), so
// every node that has the entry has the key. The window holds the keys of the last Window committed entries, and of many more
// where streams wrote them.
//
// A request carries After, the committed index before its first attempt. If the window reaches back to After and has no such
// key, the entry is not stored. If the window does not reach back that far, it is unknown, and the append is refused with
// ErrWindowPassed.
//
// A new leader answers no key before it has committed an entry of its own term and the window holds all earlier entries. From
// then on all keys of its log are in the window or among its own appends under way. Each proposal is bound to the term in which
// its key was looked up.
//
// Requests that gather while a proposal is on its way to the node go as one batch. Single calls are refused when too many wait
// (ErrBusy). Streams are not refused: they are served in turn, and each reads on only while its share of the queue is not used
// up. The share is reported to the client. It shrinks with the number of sending streams, so that all together have no more
// under way than a few.
//
// What this package does not do: it validates no sizes (package rpc does), and it does not order a client's appends.
package idempotency
