// Package derived follows the log's Readable mark and builds what is derived from the log: the consume queues,
// and a list of indexes.
//
//	log ~> Readable                    Gather            Commit
//	  [ record | record | half.. ] -- per message ---> ---- per stretch ---> queues ~> Dispatched
//	                    ^ stops here until Readable passes the record's end
//
// Until Finish, at the end, it never looks beyond Readable, and a record is dispatched only when all of it lies below: frames split records anywhere.
// The rules are RocketMQ's: a unit for messages without a transaction and for commits, none for prepared and rollback
// records; the tags code is the hash of TAGS, or in the schedule topic the time when the message is due; a blank record
// leads to the next file. A record also gets a unit in each light queue (%LMQ%) that its properties name.
//
// Records are checked here, with their checksums and their own offset, not when they arrive. A bad one with a valid one
// after it is damage: it is reported once, counted and passed over, and the log is left as it is. A bad one with no
// valid record after it stops the dispatcher there until there is.
//
// The start is what Queues.Resume says. A queue that turns out to be short makes the dispatcher go back in the log to
// where the queue ends; queues pass over what they have. After a truncation of the log its owner calls Truncated, or Reset,
// before anything is appended.
//
// A full disk is waited out by Run; every other error of the queues ends it.
//
// Puts need the queues, so a start and a truncation wait for them. They wait for no Index: each one has a Feed, which
// follows Dispatched from the index's own resume point, and truncates, drops and retries in the background. Readers go
// through Feed.Read, which never shows them an index that is behind or wrong. A new index is a package below this one
// and a call of Dispatcher.Add.
//
//	Dispatched ~> Feed -- Add, per record; Commit, per MiB or 20 ms; Flush, every 30 s --> Index
//
// RocketMQ's names: ReputMessageService, CommitLogDispatcherBuildConsumeQueue, DispatchRequest,
// CommitLog#checkMessageAndReturnSize, rollNextFile.
//
// What this package does not do: it holds no files, delivers no delayed messages, and does not build
// the queues of inner batches: Units.Skip gets the messages that belong there.
package derived
