// Package entrylog is the log of one ledger node. It does the work of DLedger's DLedgerMmapFileStore on the same files, and is
// safe against crashes. FORMAT.md has the bytes.
//
//	                 node (one goroutine)                                    peers, readers (any)
//	SaveHard ─▶ Truncate ─▶ Append ──────▶ Sync ─▶ Checkpoint       View, Extent: leases on files
//	   │           │          │ one pwritev │ fdatasync  │ every few s
//	   ▼           ▼          ▼ a batch     ▼            ▼
//	tandem/hard   note,    data/ index/   data/        index/ synced, tandem/log, checkpoint
//	currterm      zeros
//
// Payloads are encoded entries. entry.New makes them from a client's body, entry.Split finds them in a leader's message, and
// Append writes index, term, position and checksums into them. So they go to the disk, and from there by View to the network,
// without a copy.
//
// SaveHard, Truncate and Purge are durable on return, entries after Sync. The index is not synced with them: Open rebuilds it from
// the entries. The first entry of a write is marked if all before it are synced.
// So Open can distinguish an entry that a crash
// interrupted, which it truncates, from an acknowledged entry that is damaged, for which it refuses to start. All bytes after
// the end of the log are zero, so truncated entries cannot reappear.
//
// On a full disk a write fails with vfs.ErrNoSpace before it changes anything, and the log continues once there is space.
// Reserve checks for space before a batch is accepted. Promises, truncations and purges use space that KeepReserves has
// set aside. After any other failed write, and after a failed sync, the log is faulted (ErrFaulted): it
// writes nothing more, repeats no sync, and still answers reads.
//
// Append, Truncate, Reserve and SaveHard have one caller. Sync, Checkpoint, Purge and RunAhead may run beside them, and
// an append waits for none of their syncs unless it needs the file that is being made. Reading may run beside
// everything.
//
// What this package does not do: it takes no decisions of Raft's; it knows neither clients nor the wire.
package entrylog
