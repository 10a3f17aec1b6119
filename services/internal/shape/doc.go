// Package shape says what a folder is before anybody writes into it: whether a RocketMQ broker or DLedger wrote it, in which form,
// and whether Tandem can take it.
//
//	Store    storePathRootDir of a broker, for the storage
//	Tables   the same folder, for the config sync service
//	Ledger   a DLedger node's folder, for the ledger
//
// Each service looks before its lock, its abort file or its recovery changes anything, and its `check` command shows the same
// answer. What counts is the content: names alone say little, as brokers of 5.5 make folders that they leave empty.
//
// A shape that Tandem cannot keep is a refusal, which names what was found and the way out. Where Tandem has state of its own in
// the folder, it was opened before, and a refusal is only a warning. `storage adopt` makes such state where an operator's word is
// enough (Folder.Adoptable).
//
// What config/ has and Tandem does not obey is a warning, and so is a file there that it does not know.
//
// What this package does not do: it writes nothing, takes no lock, and does not look for damage.
package shape
