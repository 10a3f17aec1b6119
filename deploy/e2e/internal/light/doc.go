// Package light is a client of RocketMQ's protocols that takes little CPU and memory, so that a load finds the limit of
// the server and not its own. Its requests have the fields that the Java clients send, with headers in JSON.
//
//	Conn       a connection of the classic protocol with any number of requests under way
//	Producer   sends over some connections: as fast as they are confirmed, or at a fixed rate
//	Consumer   a classic push consumer with fixed queues
//	Receiver   a gRPC client whose receives wait
//	Member     a gRPC client that sends, subscribes to lite topics, receives and acknowledges
//
// It reads no routes and divides no queues: the caller names the broker's address and the queues.
package light
