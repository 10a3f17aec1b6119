// Package dledger makes a store from the folder of a stopped RocketMQ broker in DLedger mode.
//
// Such a broker keeps each record behind an entry header of 48 bytes (services/ledger/internal/entrylog/FORMAT.md), and
// may have an ordinary commitLog before its entries. Each old file becomes one new file, without the headers:
//
//	old   | record record blank | h record h record blank | h record 0 0 0 |
//	new                                                                     | record record blank | record record blank  | ...
//
// Log offsets cannot be kept, as no record fits into the gap of a header. The new log begins after the old one, so an
// old offset id finds nothing, and never another message. Queue offsets are in the records, and stay.
//
// The result has the form of an ordinary broker's folder whose queues are missing. The first start builds queues, keys
// and waiting messages from the log. Only a queue without a message in the log is copied, to keep its next offset.
//
// What this package does not do: it writes nothing to the old folders, and it merges no members.
package dledger
