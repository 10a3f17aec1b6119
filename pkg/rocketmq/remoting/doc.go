// Package remoting is a client connection to a RocketMQ process, with RocketMQ's own frames (package frame).
//
// Conn sends one request at a time and waits for its answer. It checks lengths before it reads, allocates bodies as
// their bytes arrive, and every wait ends with its context. RocketMQ's name for it is NettyRemotingClient.
//
// What this package does not do: no TLS, no compression, and no answers to requests of the other side. Requests are
// signed if there are Credentials.
package remoting
