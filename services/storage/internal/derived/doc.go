// Package derived builds the data that is derived from the commit log: the consume queues and the indexes. Its
// Dispatcher corresponds to RocketMQ's ReputMessageService. It follows the log's Readable watermark, the offset up to
// which consumers may read.
//
//	log ~> Readable                    Gather            Commit
//	  [ record | record | half.. ] -- per message ---> ---- per stretch ---> queues ~> Dispatched
//	                    ^ stops here until Readable passes the record's end
//
// In the diagram, an arrow ~> leads to a watermark, which is a rising offset that goroutines can wait for. The
// Dispatcher passes each message to the queues with Gather, and makes a series of messages visible with Commit. The
// watermark Dispatched then says how far the queues cover the log.
//
// The Dispatcher does not read beyond Readable, except in Finish, which runs at shutdown. It dispatches a record only
// when the whole record lies below Readable, because a replication frame can end in the middle of a record.
//
// An entry of a consume queue is called a unit. Units are built by RocketMQ's rules:
//
//   - An ordinary message and the commit of a transaction get a unit. Prepared and rollback records get none.
//   - A unit's tags code is the hash of the property TAGS. In the schedule topic, it is the time at which the message
//     is due.
//   - A blank record ends a file, and the Dispatcher continues with the next file.
//   - A record also gets a unit in each light queue (%LMQ%) that its properties name.
//
// The checksum and the stored offset of a record are verified here, not when a slave receives the record. An invalid
// record that is followed by a valid one is damage: it is reported once, counted and skipped, and the log is not
// changed. If no valid record follows, the Dispatcher waits at the invalid record until one does.
//
// The Dispatcher starts at the offset that Queues.Resume returns. If a queue turns out to lack earlier units, the
// Dispatcher goes back in the log to where that queue ends, and the other queues skip the units that they already have.
// After a truncation of the log, the log's owner must call Truncated or Reset before anything is appended.
//
// If the disk is full, Run waits for space. Any other error of the queues ends Run.
//
// A new message gets its queue offset from the queues. So after a start or a truncation, the node waits until the
// queues are up to date. It does not wait for any Index. Each Index has a Feed, which passes the records up to the
// Dispatched watermark to the index, as the line below shows. The Feed also truncates the index, drops old data and
// retries in the background. Readers use Feed.Read, which never shows them an index that is behind or wrong. To add an
// index, write a subpackage and register it with Dispatcher.Add.
//
//	Dispatched ~> Feed -- Add, per record; Commit, per MiB or 20 ms; Flush, every 30 s --> Index
//
// In RocketMQ, this work is done by ReputMessageService, CommitLogDispatcherBuildConsumeQueue, DispatchRequest,
// CommitLog#checkMessageAndReturnSize and rollNextFile.
//
// What this package does not do: it owns no files, and does not deliver delayed messages. It also does not build the
// queues of RocketMQ's inner batches; it passes the messages of such queues to Units.Skip.
package derived
