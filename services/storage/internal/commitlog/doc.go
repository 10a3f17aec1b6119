// Package commitlog is the log of one storage: RocketMQ's CommitLog with its MappedFileQueue, flush services, recovery and
// StoreCheckpoint, on the same files. FORMAT.md has the bytes.
//
//	Append (master) ──┐                     ┌──▶ Written  ──▶ sessions, flusher
//	                  ├─▶ lock: place, time,│
//	AppendRaw (slave)─┘   one write; unlock ┘    Run: flusher ──▶ Flushed ──▶ puts, reports
//	                                             Run: next file ahead, checkpoint
//	View, FileAt: leases on files                SetReadable ──▶ Readable ──▶ dispatch, readers
//	Fetch, AwaitColdSlot: cold readers use the disk and the processors within bounds
//	Background: checks, backups and indexes leave the disk to the flushes that sends wait for
//	Truncate, Reset: marks closed with ErrTruncated, new ones made
//	DropBefore: the oldest files removed, without a wait for their readers
//	Overwrite: rotten bytes replaced in place, while the file has no readers
//
// Masters and slaves write a group of records by one pwritev, and use the mapping only for reading. Each byte is
// written once, except that with SyncFlush zeros are written just ahead of small flushes, to make these faster. A file
// has blocks for all its bytes before the first one is written. A full disk is vfs.ErrNoSpace and never a signal, and
// the log goes on by itself when there is space. A page that cannot be read is a damaged record to View and to Open,
// and an error to Intact.
//
// An append waits for no sync: Run makes the next file ahead, and the checkpoint's write limit is only written. Just
// the first file of a log, and one that Run has not made in time, is made and synced under the append lock.
//
// Without SyncFlush, a long flush is done in pieces of about 200 ms, so that Flushed moves steadily and a truncation gets
// its turn. FlushLimit tells the writers how far they may be ahead of the disk.
//
// What a crash leaves is a beginning of the log that holds all that Flushed had passed, and, when only the process ended,
// all that Written had. Open finds its end: see package recovery for what is rot and what is torn, package truncation for truncations
// that a crash interrupted, package overwrite for repairs, package checkpoint for where to begin.
//
// Errors are survivable, and say so by leaving everything as it was, or they are the log's fault: a failed sync, a failed
// write, a failed truncation. The first fault closes all marks with ErrFaulted, ends Run, and nothing is acknowledged or written
// any more; reading goes on. No sync is ever tried twice.
//
// What this package does not do: it knows no queues, no roles and no epochs, decides neither who may append nor what may
// be read, and checks records only when it opens a folder.
package commitlog
