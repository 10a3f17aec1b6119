// Package registry owns the current tables: RocketMQ's ConfigManager and its four children, in one folder with the same
// files.
//
//	change ──▶ queue ──▶ next Table ──▶ journal record, synced ──▶ published ~> ChangeCount(kind)
//	commit ──▶ buffered ──(commitInterval, or who waits)──▶ one change for all
//	Run: every FileSaveInterval  topics.json, consumerOffset.json, delayOffset.json, subscriptionGroup.json  if stale
//
// Save, then publish: what Snapshot returns, and so what slaves and watchers get, survives a crash. A change is
// answered after the sync; changes that wait at the same time share one. Offset commits are the exception: unless the
// caller waits, they are answered when buffered, visible to Offset at once, and saved a moment later. A crash may lose
// the last commitInterval of them. A full disk delays them. Commits that are still unsaved when the epoch ends are
// saved later, without a version of their own.
//
// # Files
//
// The JSON files are written by temporary file, sync, rename and sync of the folder; the previous one stays as .bak.
// The journal lies below tandem/ (disk/FORMAT.md) and reaches back to the backup, so a broken file loses nothing as
// long as its backup and the journal exist. Open reads the file, or the backup where the file is missing, empty,
// incomplete, garbage or unreadable, and applies the journal's records that follow it. If another program has written
// the file since, its content counts, with the reset epochs of the journal.
//
// If neither copy can be read, the table is not complete, and CheckComplete returns the error. The table is then
// neither changed nor served until a peer has sent a complete one. JSON of an unknown shape is an error of Open: a
// newer version wrote it, and nothing is changed on disk.
//
// # Errors
//
// A full disk, or a write that failed and was undone, is the error of that change, and the table is unchanged. A failed
// sync is ErrFaulted: Run returns it, nothing is saved any more, and reads go on.
//
// What this package does not do: it does not know who leads, who may do what, or where a queue ends; package table has
// the rules of merging, package journal the records.
package registry
