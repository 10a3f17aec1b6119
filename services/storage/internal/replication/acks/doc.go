// Package acks tracks how far each slave has confirmed the commit log, so that a put can wait for a number of slaves.
// Its Tracker replaces RocketMQ's GroupTransferService, push2SlaveMaxOffset and the scan over all HAConnections.
//
//	Report(member, offset) ─▶ per member: ack ─▶ best per slave, sorted ─▶ Acked(1) >= Acked(2) >= ... ~> waiters
//
// The arrows show the path of a slave's report. The Tracker stores the reported offset, and sorts the slaves by their
// offsets. Acked(k) is then the offset that k slaves have confirmed, and its advance wakes the puts that wait for it.
//
// A Member is one connection of a slave. Members with the same Key are the same slave, which counts once, with the
// highest of their reports. When a member leaves, its report no longer counts. Acked(k) is a watermark and never
// decreases, so an offset that k slaves have confirmed at the same time stays confirmed.
//
// An epoch is one period as the master. It lasts from Open to Shut, and has its own watermarks. Shut closes them, and
// the callers that wait on them get the reason as their error. Reports below the offset at which the epoch began
// confirm nothing.
//
// What this package does not do: it does not validate reports, and has neither connections nor timers.
package acks
