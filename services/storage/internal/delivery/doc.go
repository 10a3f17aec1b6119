// Package delivery lets a master that accepts writes close the records that wait: it delivers what is due, recalls,
// ends and checks transactions, and moves records out of files that retention is about to remove.
//
//	waiting.Table ── open record ──▶ close: append the record that closes it ──▶ log ~> Readable ~> waiting.Table
//
// Nothing is saved beside the log, so a log has one outcome for each waiting record, whichever masters wrote it. Three
// rules keep that true. A term begins only when the table has read the entire log. It appends only in its epoch and
// while its table is valid. It remembers what it has closed until the table has read that.
//
// Each half message is a transaction of its own. A rollback that answers a check, and a give-up, are provisional: a
// commit writes the half record again, and closes that one. Such a rollback in the first interval of checks is not
// recorded at all (check.go). In a topic with a window, the commit of a duplicate delivers nothing (commits.go).
//
// RocketMQ does not read outcomes from the log. Handback keeps its progress files for the day when it gets the folder.
//
// RocketMQ's names: ScheduleMessageService, TimerMessageStore, RecallMessageProcessor, EndTransactionProcessor,
// TransactionalMessageCheckService.
//
// What this package does not do: what RocketMQ has handed out by pop is left to package popretry.
package delivery
