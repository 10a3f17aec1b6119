// Command kvserver is one replica of the example's key-value store behind an HTTP port, for the scene replicas of
// deploy/e2e/ledgerfaults. It takes its settings as the services do, by -set key=value: listen, dir and ledger.
//
// A request is a POST to /id, /put, /swap, /get, /peek, /all or /snapshot with the form values id, key, old and value.
// The status 410 says that a command is forgotten, and 503 stands for all other errors. When the replica stops, the
// program prints why, and exits with 1.
//
// What this package does not do: it repeats nothing and judges nothing.
package main
