// Package waiting is the index of the records that wait in RocketMQ's own topics: delayed messages, timed messages and
// the half messages of transactions. It also makes these records, and those that close them.
//
// The log alone says what waits. A record is open until a later record closes it:
//
//	waiting record ◀── reference: its queue and offset ─── copy, recall or new waiting record that Tandem wrote
//	               ◀── claim: a hash of its identity ───── the same, written by RocketMQ
//	half message   ◀── that hash, or its queue offset ──── commit record and op record of either
//
// So all nodes with the same log agree, and no progress can be ahead of a log or behind it. FORMAT.md has the rules.
//
// Each waiting record has an entry in a file, at the place of its queue offset. Memory holds one page for 256 entries:
// a bit for each, and the time at which the first is due. A heap of pages takes the place of a timer wheel. The
// retries of classic consumers are also kept by consumer group.
//
// RocketMQ's names: HookUtils, TimerLog, TimerWheel, TransactionalMessageBridge.
//
// What this package does not do: it reads no clock and appends nothing; package delivery does.
package waiting
