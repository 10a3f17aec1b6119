// Package replication streams the log from a master to its slaves over the raw port and counts which slaves have which
// offset. Package wire defines the format.
//
//	                 Written ~>  session.write ══ frames ══▶ Slave.Stream ─▶ Sink.AppendRaw
//	Source (log) ───▶ View/FileAt                                              │ ~> Report
//	                 Acked(k) <~ AckTracker <─ session.read ◀══ reports ══ reporter
//
// Master owns the listener. A bounded number of connections may be pending, each for 20 s. One becomes a session when its first bytes are
// valid: the preamble with a token from Grant and the agreed start, or, where allowed, the first report of a plain
// RocketMQ slave. In a session one goroutine reads reports and one writes frames. When it ends, its confirmations no longer count.
//
//	connection ─▶ greeted ──token, report──▶ session ─▶ DISCONNECTED (listed, last seen)
//	                 └─ anything else: counted by reason, closed
//
//	session:  CATCHING_UP ◀──▶ IN_SYNC        both ──no progress for 30 s──▶ STALLED ──progress──▶ back
//
// Sending: frames are pipelined, many to one writev. Only a slave whose reports come within half a millisecond has at
// most one unconfirmed small frame; the next one takes all that has gathered. Each slave has its own goroutines and
// place in the log, so a slow one delays no other. One that takes no byte for the housekeeping interval is closed, so
// that it cannot hold a lease for ever.
//
// A Quota limits the rate to a slave that is far behind. The storage's docs/QUOTA.md has its rules.
//
// Slave receives: whatever part of a body has arrived is appended at once (frames split records anywhere, so a part of a frame
// is as good as a frame). So nothing but an incomplete header ever waits in the 1 MiB buffer, and a link that dies in the
// middle of a frame leaves exactly the bytes that came. It waits in the kernel, not in the runtime's poller (link.Take).
// It reads nothing while its log has reached the Sink's FlushLimit.
//
// RocketMQ's names: AcceptSocketService is Master.accept; HAConnection is session, its ReadSocketService session.read and its
// WriteSocketService session.write; GroupTransferService is AckTracker with the marks of Acked; HAClient is Slave;
// WaitNotifyObject is watermark.Mark.
//
// What this package does not do: it decides nothing about epochs, truncation or roles (package mastership does, before a stream
// begins), does not look into records, does not reconnect, and keeps nothing on disk.
package replication
