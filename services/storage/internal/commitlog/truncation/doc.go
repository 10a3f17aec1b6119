// Package truncation removes bytes from the end of a log, saves them below rollback/, and reads them from there. A
// crash at any moment leaves the old log or the truncated one.
//
//	WriteIntent ──▶ tandem/cut ──▶ Apply: files after the truncation away or into rollback/<from>-<to>-<epoch>/,
//	                    │                  the last one zeroed, all synced ──▶ RemoveIntent
//	                    └── crash: ReadIntent at the next start says what is left to do; Apply may be repeated
//
// Zeroing keeps truncated records from coming back: RocketMQ's MappedFileQueue#truncateDirtyFiles moves positions in
// memory only, and its next start finds the records again.
//
// What this package does not do: it holds no locks, and leaves watermarks, readers and the checkpoint to the log.
package truncation
