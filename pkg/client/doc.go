// Package client is the Go client of a Tandem storage. Producer puts messages, Reader reads and follows queues, Admin manages
// nodes. In RocketMQ these are DefaultMQProducer, a pull consumer and DefaultMQAdminExt.
//
//	c, err := client.Dial(ctx, client.Options{Addresses: []string{"10.0.0.1:10911", "10.0.0.2:10911"}})
//	defer c.Close()
//	result, err := c.Producer(client.ProducerOptions{}).Put(ctx, &client.Message{Topic: "orders", Body: body})
//	err = client.Confirmed(result, err)
//
// # Where a message is
//
// A put has one of three outcomes:
//
//	(result, nil)            the storage answered; result.Status says where the bytes are. A status other than
//	                         StatusOK is no error, until Confirmed makes one of it.
//	(nil, ErrOutcomeUnknown) the request left, the answer did not come: the message may be stored.
//	(nil, other error)       the message is not stored.
//
// Only what is certainly not stored is sent again by itself; ProducerOptions.Resend extends that to unknown outcomes.
// All tries then have one put id, by which the master stores the message once. To be safe from a repeat of your own too,
// give the topic a window and the message the property DEDUP_KEY (deploy/docs/guides/deduplication.md).
//
// # Many callers
//
// Puts that are made at the same time share a stream by themselves: what a call by itself costs is most of a small
// put. An only caller uses the stream too after 64 puts in a row that began at most 20 ms apart. Any other put that is
// alone, and one of more than 16 KiB, with a turn, a sampled trace or gRPC metadata, is a call by itself. A stream goes
// to one node and carries puts that wait for the same acks; a new topic holds up no other put. With less
// time than the storage gives its slaves a put shares a stream whose wait for them is shorter: it ends up to an eighth
// of the time earlier than the wait of a call by itself.
//
// # The sender's stream
//
// Sender gathers messages into requests of PutStream while the one before is on its way; answers are cumulative:
//
//	Send ──▶ [ waiting ][ sent, not answered ] ──▶ callbacks, in the order of Send
//	           │    ▲            │
//	  Run:     └────│───────────▶ PutStream of the writable master
//	                └─ certainly not stored (or Resend): next stream, next master
//
// Waiting and sent messages together are bounded by MaxInFlight and MaxInFlightBytes; Send blocks while they are full.
//
// # Which node
//
// Puts go to the writable master: the node that last accepted, the one that a NOT_MASTER error names, or the writable
// master with the highest epoch among the addresses and their upstreams (FindMaster names it). Reads go to the first
// address that answers; reads of old messages go to a slave that the master names. Admin speaks to exactly one node.
//
// A node whose puts and reads bring nothing for about a second is asked for its status. If it is silent or cut off
// from a group with ha.failover, and another node is master, these calls end as if the connection had broken. Without
// ha.failover, the other node must have a later epoch, and the client takes 5 to 10 seconds to follow it.
//
// Messages, results and statuses are the generated types of tandem.storage.v1: their comments say what each field means.
//
// Packages below this one: config for topics, groups and offsets, consumer for consuming as a group, ledger for a ledger.
//
// What this package does not do: it keeps no consumer offsets (package consumer does), and compresses nothing. Outside
// Run, Stream, a call of yours and gRPC itself, it starts goroutines only for shared streams, which end a second after
// the last put, and to ask a silent node for its status.
package client
