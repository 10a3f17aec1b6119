// Command tortureproxy runs RocketMQ's official Java and Python clients through faults: `make torture-proxy`.
//
// Two proxies stand before three storages with ha.failover and their config sync nodes. Each client knows both
// proxies, sends normal and FIFO messages, and is a member of three groups: push, simple, and fifo, which is orderly.
// The faults of main.go come in turn; what was killed is started again as a supervisor would, and no operator helps.
//
// Both clients append to one file, history, a line for each event:
//
//	MILLIS CLIENT WHAT STREAM NUMBER
//
// WHAT is sent, failed, or the group that got the message. A stream is a client's normal messages or a message group.
// The run holds when:
//
//   - each group got every message of its topic whose send was confirmed
//   - the orderly group got no confirmed message before all confirmed ones that precede it in its stream
//   - less than 0.1 % are repeats, of the messages that were sent and first consumed outside of the faults. A fault
//     counts from 2 s before it begins until 3 s after the group is ready again
//   - after each fault both clients send again, and consume again in the groups that are not orderly
package main
