// Package coordinator receives messages as a member of a consumer group, from one broker. The proxy and package
// consumer are built on it.
//
// Receive leases queue offsets at the config sync node that leads, reads the messages at the master storage, and
// filters them. The caller passes the batch on and calls Batch.Done, Sent or Written. Each message then stays
// invisible to the group until its time is over, or until its handle is given to Ack, ChangeInvisible or DeadLetter, of
// this client or of any other. Messages that have used up their attempts go to the topic %DLQ%group.
//
// A member of a lite group names its lite topics with SyncLite, and receives with Request.Lite on their parent topic.
//
// Delivery is at least once. Calls follow a change of the master within their deadline. While there is no master they
// go to the slave that stands in for it, and old messages are read from a slave where the master asks for that.
//
// A proxy that shares its process with nodes leases and settles (Options.InProcess) and pulls (Pull) there by Go
// calls. The search for nodes and the retries are the same as over gRPC.
//
// What this package does not do: it runs no handlers and sends no heartbeats by itself.
package coordinator
