// Package proxyfaults keeps a full account of messages while RocketMQ's official clients work through faults:
// `make torture-proxy`.
//
// Two proxies stand before three storages with ha.failover and their config sync nodes. The clients reach the proxies
// over links that can be cut and slowed. The gRPC clients for Java and Python know both proxies. In the scene faults,
// the classic clients for Java and Go reach them behind one address. All send normal, delayed, FIFO and transactional
// messages to the same topics, and are members of the groups in load.go.
//
// The scene tells them what to send; the body of a message tells a listener what to do with it: take its time,
// fail once, fail always, or end the process.
//
// The clients append to one file, history, a line for each event (judge.Event).
//
// The scene also reads all that is stored. When the load pauses, each confirmed message must be, for each group:
// consumed, a dead letter after its own failures, filtered, skipped by a reset, or removed by retention. The lag and
// the count of removed messages that Tandem reports must agree with that (judge.Inventory).
//
// Ordered groups must stay in order, and classic producers behind one address must be back within 6 s of a kill -9 of
// the master.
//
// The scenes:
//
//	faults   kills, freezes, cuts and restarts, and an operator who resizes topics, resets groups and fills the log
//	once     answers are dropped and masters killed; the log of a topic with dedup.window has each send once (once.go)
//	rolling  all processes are restarted in turn under ordered listeners of 0.5 s; nothing may repeat or be refused
//	upgrade  a group of version 0.9.0 is upgraded node by node, with changes of the master in both directions
//	secure   such a group is upgraded, gets rights and TLS, a new secret and a new cluster key; no send may fail
//	rotation the cluster key is replaced three times; no send may fail, nothing may repeat, and the master stays
//
// The scene faults needs a -duration of about 4 minutes for one fault of each kind.
// With -layout witness, faults, rolling and rotation have a pair with a witness in place of three nodes.
// All processes have a cluster key.
//
// With -form broker each node is one process, so a fault of one service is one of all three, and the upgrade turns the
// separate services of version 0.9.0 into brokers.
//
// # Transactions
//
// In `make torture-proxy SCENES=faults`, RocketMQ's gRPC and classic Java clients each run an application with two
// instances and one database. Its checker commits a message whose body is in the database, and rolls back any other.
// It has these transactions in a topic with a window and in one without:
//
//   - slow: the sender commits after the first check has rolled back.
//   - retried: the sender rolls back, and commits the same message object.
//   - corrected: the sender rolls back, and commits another body with the same `DEDUP_KEY`.
//   - twice: the sender commits one `DEDUP_KEY` two times.
//   - left to the other instance: the sender gives no outcome; its checker throws or does not know, or it shuts down.
//
// Each confirmed half message whose local transaction has committed must be delivered, and within a window each
// identity only once. No body that its sender has rolled back may be delivered. There is one exception, as on
// RocketMQ: a classic commit is one-way, so a fault can lose it after a checker has rolled back. The report counts
// such commits without a confirmation. A run fails unless each client has had slow, retried, double and left
// transactions delivered in each topic.
//
// # Repeated sends
//
// `make torture-proxy SCENES=once` has one broker group of three nodes, and two topics: one with `dedup.window=2m`,
// and one without. RocketMQ's gRPC and classic Java clients send to both: sync, async, FIFO, delayed, in
// transactions, and the classic one in batches. The applications never send a message again; only the clients and the
// proxies do.
//
// The links to the proxies keep answers back for 0.5 s and then close their connections. So do the links from proxies
// to storages, except in a broker. Meanwhile the master stays, is killed with -9 and replaced, hands over, or is
// killed and starts again. The harness reads each request and its message id on the links, and at the end the
// master's log files.
//
// With the window, a confirmed message must have exactly one record, and any other at most one. Without it, a
// confirmed message must have a record, and no message may have more records than its client sent requests. A
// client's repeat must have the same message id.
//
// Of a delayed message, the record that waits is counted. It must be delivered; a second delivery is only reported.
// Of a transaction, the deliveries are counted once no half message is open: each request of a client may store a
// half message, and a window drops the repeats at their commits.
//
// A run fails if it has shown nothing: without a repeat of each client, a failover, a duplicate in the topic without
// a window, a repeat in `storage_dedup_dropped_total`, or, unless `FORM=broker`, a dropped answer to a proxy.
//
// # Pairs
//
// These scenes of `make torture-proxy` have masters with one slave each, and no `ha.failover`.
//
//   - `pairs`: a sync and an async pair go through 17 steps (deploy/e2e/proxyfaults/steps.go) in a random order:
//     nodes are down for up to 2 minutes, slaves are promoted, a group is retired and one restored, proxies stop and
//     die, topics grow and shrink, groups are reset. Classic producers send sync, async, one-way and by key. Must
//     hold: each confirmed message is accounted for, except the tail that a forced promotion or a restore gives up,
//     and one-way sends in a killed proxy. A key changes its queue only after a resize or a retirement. No two
//     members work in one ordered queue. No message has more copies than failures.
//   - `standin`: kill -9 of the master under slow consumers of both protocols; new ones start; the master returns.
//     The consumers use the slave's proxy, which has `classic.routes: local`. Must hold: the next message within
//     10 s; the new ones read the whole backlog; orderly ones wait; only the last 5 s come again.
//   - `slaveread`: two backlogs with `slaveReadEnable`; kill -9 of the slave during the second. Must hold: 90 % of
//     the first is read at the slave, by each protocol; no message is missed.
package proxyfaults
