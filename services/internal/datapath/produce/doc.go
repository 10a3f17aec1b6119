// Package produce carries a proxy's sends to the master of one broker group, with their properties as bytes. Both
// protocols store their messages through an Appender.
//
// Sends have one way to the log, whether they are traced, repeated or batches. Each try of a put joins the queue of a
// link, whose goroutine hands all that has gathered to the storage as one group (package sendgroup). While several
// senders are active, a group waits briefly for most of them (gather.go). A first try needs no goroutine of its own
// (Appender.StartFirstTries), and only a put whose first try has failed goes on in Append.
//
// A link calls a storage of its own process directly (package inprocess), and any other over gRPC, which may hand the
// groups to a lane (package lane). In each way a caller can leave a disk that hangs, and gets the same results and
// errors. The tests that run against all three ways are in appender_test.go of the storage's app.
//
// What this package does not do: it checks no rights, as a proxy is a node and checks its own clients. It leaves the
// search for the master to pkg/client.
package produce
