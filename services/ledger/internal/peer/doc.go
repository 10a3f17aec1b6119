// Package peer carries the messages of a group's members over gRPC: the client and the server side of PushService and
// ElectionService.
//
//	            ┌─ pushes ──▶ one Push stream, a connection of its own ──▶ Members.Push ─┐
//	node ─ Send ┼─ control ─▶ unary calls, another connection ───────────▶ Members.Vote … ├─▶ Deliver ─▶ node
//	            ├─ reads ───▶ unary calls on that connection too ─────────▶ ReadIndex ───┘
//	            └─ answers ─▶ to the stream or the call that waits for them, or dropped
//
// Send never blocks: each peer has three bounded queues, and what does not fit is dropped and counted. Raft repeats what
// matters. Pushes cannot delay a vote or a heartbeat, as these have a connection of their own. An Append in a queue only names
// its entries. They are read from the log when it is sent, and it is dropped if the log was truncated since. Their bytes are
// copied once, into the frame, and the lease on the log's files ends before the frame is sent.
//
// A peer that disappears without closing its connections is noticed by the deadline of each call, in time for an election, and by
// keepalive, which closes the connections after 15 s.
//
// The peers come from the node's newest record (SetMembers). Once the members have changed, a request is taken from
// any sender, which may be a member that this node does not know yet. So is a heartbeat that lists the members.
//
// Incoming messages are checked before the node gets them: group, sender, receiver, numbers, and of entries magic, sizes,
// checksums, index and order. A wrong message is refused with a typed error, counted, and ends its stream.
//
// What this package does not do: it decides nothing about terms, votes and logs (package consensus does), and it trusts whoever
// TLS lets in to be the member that it says it is.
package peer
