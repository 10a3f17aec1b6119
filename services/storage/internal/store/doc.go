// Package store carries out the puts and the reads of a storage.
//
// A put takes these steps (RocketMQ's DefaultMessageStore.asyncPutMessage, CommitLog.handleDiskFlushAndHA):
//
//	BeginGroup: legal? -> encode -> room? -> writable master? -> enough slaves? -> Log.AppendGroup   it exists now
//	Finish:     wait Flushed (sync flush) -> wait Acked(k) (sync master)              each with the put's deadline
//
// The puts of a group are checked and encoded without a lock (encode.go). They then share the write gate, the locks and
// one write (append.go), and each gets its own result (report.go). Begin and BeginBatch are groups of one put.
//
// The store appends no more than it can confirm in time. While the slaves or the disk are too far behind (backlog.go),
// puts wait for room in the order of their arrival (backlog_line.go). A put is refused unstored when the rest of its
// time would not suffice (room.go).
//
// A repeat is not appended. It waits in the same way for its first copy, which package dedup finds.
//
// Both waits are on watermarks that rise on their own, so they follow one another without a goroutine, a
// callback or a future. Passing the deadline is a status, not an error: the message is in the log.
//
// Readers see what lies completely below Readable, by queue offset, filtered by tag. Each record is copied once, into
// the reader's buffer if it has one (Layout), and checked there.
//
// Below the local first offset of a queue, readers get its messages from the Archive, if there is one. While that
// cannot answer they wait, and no message counts as gone. The node's own work reads only the local log.
//
// Queue offsets are given inside the append lock from one cursor per queue. Begin of an epoch sets the cursors up from
// the queues and from the part of the log that is not dispatched yet, so no offset is given twice or left out.
//
// What this package does not do: it moves no watermark, knows no slave by name, builds no queue.
package store
