// Package popretry delivers again what a RocketMQ broker has handed out by pop and what was never acknowledged. Every
// gRPC consumer of RocketMQ reads by pop, and its retries are such messages too.
//
// The broker writes a receipt for each batch and an acknowledgement for each message. Both are timed messages, due
// when the batch is visible again, for a queue of rmq_sys_REVIVE_LOG_{cluster}. For a message without an
// acknowledgement the master appends a copy to the group's retry topic, and then the acknowledgement. So the log alone
// tells a later master what is done; an epoch that ends between the two records repeats one message.
//
// RocketMQ's names: PopReviveService, PopCheckPoint, AckMsg, BatchAckMsg.
//
// What this package does not do: it reads no receipts that the broker has kept in memory or in RocksDB. It keeps no
// file from retention: a popped message goes when an unread one would.
package popretry
