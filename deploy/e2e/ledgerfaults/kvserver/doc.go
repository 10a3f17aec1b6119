// Command kvserver is one replica of a key-value store behind an HTTP port, for the scene replicas of
// deploy/e2e/ledgerfaults. It takes its settings as the services do, by -set key=value: listen, dir, ledger, release,
// after and purge. Release 2 also knows the command set, and writes its snapshots beside the commands.
//
// A request is a POST to /id, /put, /set, /swap, /get, /peek, /all or /snapshot with the form values id, key, old and
// value. /pad submits a large command without an effect, and /flood offers five times what a slow Apply can carry.
// The status 410 says that a command is forgotten, and 503 stands for all other errors. When the replica stops, the
// program prints why, and exits with 1.
//
// What this package does not do: it repeats nothing and judges nothing.
package main
