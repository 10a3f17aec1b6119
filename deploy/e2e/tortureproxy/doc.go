// Command tortureproxy keeps a full account of messages while RocketMQ's official clients work through faults:
// `make torture-proxy`.
//
// Two proxies stand before three storages with ha.failover and their config sync nodes. The clients reach the proxies
// over links that can be cut and slowed. The gRPC clients for Java and Python know both proxies. In the scene faults,
// the classic clients for Java and Go reach them behind one address. All send normal, delayed, FIFO and transactional
// messages to the same topics, and are members of the groups in load.go.
//
// This program tells them what to send; the body of a message tells a listener what to do with it: take its time,
// fail once, fail always, or end the process.
//
// The clients append to one file, history, a line for each event (judge.Event).
//
// This program also reads all that is stored. When the load pauses, each confirmed message must be, for each group:
// consumed, a dead letter after its own failures, filtered, skipped by a reset, in a hidden queue, or removed by
// retention. The lag and the count of removed messages that Tandem reports must agree with that (judge.Inventory).
//
// In the scene faults, both Java clients also have transactions that are slow, retried, or checked by another instance,
// in a topic with a window and in one without (transactions.go).
//
// The scenes:
//
//	faults   kills, freezes, cuts and restarts, and an operator who resizes topics, resets groups and fills the log
//	once     answers are dropped and masters killed; the log of a topic with dedup.window has each send once (once.go)
//	rolling  all processes are restarted in turn under ordered listeners of 0.5 s; nothing may repeat or be refused
//	upgrade  a group of release 2 is upgraded node by node, with changes of the master in both directions
//	secure   such a group is upgraded, gets rights and TLS, a new secret and a new cluster key; no send may fail
//
// With -layout witness, faults and rolling have a pair with a witness in place of three nodes.
//
// Three scenes have pairs without ha.failover:
//
//	pairs      a sync and an async pair under the steps in steps.go; classic clients send sync, async, one-way and by key
//	standin    the master is killed under consumers with a backlog; new ones start, and the master returns
//	slaveread  with slaveReadEnable a slave serves an old backlog, and is killed during a second one
//
// With -form broker each node is one process, so a fault of one service is one of all three, and the upgrade turns the
// separate services of release 2 into brokers.
package main
