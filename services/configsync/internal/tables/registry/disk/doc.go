// Package disk keeps one table on the disk: RocketMQ's JSON file, its backup, and the journal of what has changed
// since. FORMAT.md has the bytes of the journal's records.
//
//	record ──▶ journal segment n    NeedsSave ─▶ RotateJournalFor: segment n+1, whose base is t
//	                                             WriteTemp: t as JSON, synced (changes are recorded meanwhile)
//	                                             FinishSave: file ─▶ backup, temporary ─▶ file, synced, old segments go
//
// Each segment begins with the version and sum of the table that its records follow, and with the reset epochs, which
// the JSON cannot hold. Open reads the file, or its backup, finds the segment that begins with its content, and applies
// all records from there. After any crash the result is the table of the last record, or of the one under way.
//
// A file that fits no segment was written by another program. Its content counts, its offsets get the known reset
// epochs, and the journal's records are kept under another name.
//
// An unreadable file is overwritten only once its table is complete again. It is then kept as .broken.
package disk
