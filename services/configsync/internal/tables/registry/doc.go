// Package registry holds the current version of the four tables of config sync, and saves every change. It corresponds
// to RocketMQ's ConfigManager and its four subclasses, and uses the same JSON files.
//
//	change ──▶ queue ──▶ next Table ──▶ journal record, synced ──▶ published ~> ChangeCount(kind)
//	commit ──▶ buffered ──(commitInterval, or who waits)──▶ one change for all
//	Run: every FileSaveInterval  topics.json, consumerOffset.json, delayOffset.json, subscriptionGroup.json  if stale
//
// The first line of the diagram is the path of a change: it is queued, applied to a new version of the table, written
// to the journal, and published. The arrow ~> means that publishing wakes those who wait on ChangeCount. The second
// line shows that commits of consumer offsets are buffered, and then saved as one change. The third line shows that Run
// periodically rewrites the JSON files that are out of date. It rewrites a large file less often.
//
// A change is saved before it is published. So every table that Snapshot returns, and that slaves and watchers receive,
// survives a crash. A change is confirmed after the journal is synced, and concurrent changes share one sync.
//
// Commits of consumer offsets are the exception. Unless the caller asks to wait, a commit is confirmed as soon as it is
// buffered. Offset returns it at once, and it is saved a moment later. A crash may therefore lose the commits of the
// last commitInterval, and a full disk delays saving them. Commits that are still unsaved when this node stops being
// the master are saved later, and do not give the table a new version.
//
// # Files
//
// A JSON file is replaced atomically: the registry writes and syncs a temporary file, renames it, and syncs the folder.
// The previous file is kept as a backup with the suffix .bak. The journal lies in the folder tandem/ (see
// disk/FORMAT.md), and has all changes since the backup. So a damaged file loses nothing as long as its backup and the
// journal exist.
//
// Open reads each JSON file, and applies the later records of the journal. It uses the backup if the file is missing,
// empty, incomplete, corrupt or unreadable. If another program has written the file in the meantime, that content is
// used. The journal then supplies only what the JSON format cannot hold: the reset epochs, which mark the offsets that
// an operator has reset.
//
// If neither the file nor its backup can be read, the table is incomplete, and CheckComplete returns the error. The
// table is then neither changed nor served until a peer has sent a complete copy. If a file holds JSON with an unknown
// structure, Open assumes that a newer version wrote it, and fails without changing anything on disk.
//
// # Errors
//
// If the disk is full, or if a write has failed and was undone, only that change fails, and the table is unchanged. A
// failed sync is fatal: Run returns ErrFaulted, and nothing more is saved. Reads continue to work.
//
// What this package does not do: it does not know which node is the master, which rights a caller has, or where a queue
// ends. Package table has the rules for merging tables, and package journal stores the journal's records.
package registry
