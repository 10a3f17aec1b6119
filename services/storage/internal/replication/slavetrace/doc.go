// Package slavetrace adds a slave's work to the trace of a message.
//
// The frames of the raw link carry no trace, and a slave appends their bytes without looking at records. So a Tracer
// only records when the log reached which offset. When the dispatcher later finds a record with a sampled traceparent,
// the Tracer makes its spans from these times:
//
//	slave append        ├────────────────────────────────────────┤
//	  receive           ├───────────────────┤                      from the master's append to the last byte
//	    wait for disk   ├──────┤                                   the slave was still storing earlier bytes
//	  write                                 ├───┤
//	  flush                                     ├────────────────┤ only with SYNC_FLUSH
//
// If the slave had no link when the master stored the record, receive has the child "wait for connection".
// The start of receive is the record's store time, so it comes from the master's clock. All other times are local.
//
// What this package does not do: it traces no message that is older than a minute, or than the times that it keeps.
package slavetrace
