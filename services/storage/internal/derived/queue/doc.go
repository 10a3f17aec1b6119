// Package queue keeps, for every queue of every topic, the list of its messages: one unit of 20 bytes each, byte
// for byte as RocketMQ's ConsumeQueue writes it (FORMAT.md).
//
// The queues of plain topics are a function of the log; others on disk are left alone, counted, and named once
// (FORMAT.md). The dispatcher is the only writer: it reads the log in order, calls Gather for every message and Commit
// after every batch, by which the units become visible to readers and each queue's watermark grows. The last units of a
// queue are in memory, visible or not, until there is a chunk of them, Flush comes or too many queues wait so: a commit
// costs no write. After a crash they are rebuilt from the log.
//
//	                Gather               Commit              Flush
//	record of log ---------> [ gathered ] ------> [ visible ] -----> [ durable, and in the summary tandem/queues ]
//	                             |                    |
//	                             | a repeat: nothing  +--> Grown() of the queue
//	                             | a gap: read the log again from the end of the queue's last unit; when the log does
//	                             |        not have it either, blank units take its place
//
// The summary names an offset of the log and how long each queue is when the log is read up to there. It is written
// when all that it says is durable. Open relies on exactly that: what a queue has beyond it is written again as the log
// is read on, and what is left over then is zeroed (Settle). A queue that is shorter than the summary says is repaired
// by going back in the log to where it ends. Without a summary, as in a folder that RocketMQ wrote, the log is read
// from its first offset once; the bytes stay as they are, as they would be written the same.
//
// A record with queue offset 0 after other messages of its queue is the first one of a topic that RocketMQ has deleted
// and made again. The queue begins again with it, and a truncation that removes it brings the earlier messages back.
//
// The queues of a deleted topic are packed into one shared file (Tidy). They keep their units and offsets.
//
// Each queue also knows the bytes of its messages (TopicSizes), without a read in the usual case.
//
// The queues of lite topics are in the table of package lite, and follow the same calls.
//
// Package queuefile handles files and descriptors, and package summary the summary's text.
//
// A failed fsync is fatal; a full disk is not: units stay in memory up to Options.MaxUnwritten. Beyond that, what is
// gathered is taken back, and can be tried again; what is visible stays so, in memory.
//
// RocketMQ's names: ConsumeQueue, ConsumeQueueStore, FlushConsumeQueueService, fillPreBlank, truncateDirtyLogicFiles,
// correctMinOffset. Where it differs on purpose: a gap is never closed by moving units forward, a blank unit never counts
// as a position in the log, an empty file is not a unit, and the summary replaces the highest offset of all queues, which
// says nothing about the others.
//
// What this package does not do: it reads no records, knows no tags and no transactions, and
// writes neither ConsumeQueueExt nor BatchConsumeQueue.
package queue
