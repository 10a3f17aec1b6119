// Package consume reads, leases and settles the messages of one broker group for a proxy, with records as bytes. It
// reads ahead for consumers that are behind, and keeps the records that a storage pushes for the others.
//
// Each call goes to the node that serves just then: as a Go call if that node runs in this process (package inprocess),
// and else over gRPC, which may hand a read to a lane (package lane). In each way a caller can leave a disk that hangs,
// and gets the same results and errors. The tests that run against all three ways are in consumer_test.go of the
// broker's app.
//
// What this package does not do: it checks no rights, and it leaves the search for nodes to pkg/client.
package consume
