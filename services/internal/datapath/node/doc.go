// Package node is the interface from a proxy to one broker group: append, read, lease and settle, with records and
// properties as bytes. Both protocols move messages through Node. A config sync node reaches the storage
// of its own process through InProcessQueueReader.
//
// Each call goes to the node that serves just then: as a Go call if that node has registered itself in this process, as
// in `broker`, else over gRPC. The gRPC connection may hand sends and reads to lanes (package lane). In each way a
// caller can leave a disk that hangs, and gets the same results and errors. The tests that run against all three ways
// are appender_test.go of the storage's app and consumer_test.go of the broker's.
//
// Sends have one way to the log, whether they are traced, repeated or batches. Each try of a put joins the queue of a
// link, whose goroutine hands all that has gathered to the storage as one group (package sendgroup). A first try needs
// no goroutine of its own (Appender.StartFirstTries), and only a put whose first try has failed goes on in Append.
//
// What this package does not do: it checks no rights, as a proxy is a node and checks its own clients. It leaves the
// search for nodes to pkg/client.
package node
