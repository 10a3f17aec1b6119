// Package packedbatch makes and reads the packed form of a batch, which says once what its messages have in common.
//
// A batch that RocketMQ takes can have 180,000 messages. As a list of Message it would be ten times as large as a
// gRPC message may be; packed, it is no larger than the frame in which a classic client has sent it.
//
// What this package does not do: it checks no limit of a message or of a batch. The storage does that.
package packedbatch
