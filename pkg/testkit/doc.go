// Package testkit is what tests of several packages share: real stores, crude peers, bad networks and what to compare at
// the end.
//
//	Must         ends the test at an error; WantError and Eventually are the other common checks
//	Golden       a store folder that a real RocketMQ wrote, unpacked for one test
//	FakeSlave    plain TCP client of a replication port: sends any bytes, reads and records frames
//	FakeMaster   plain TCP server: accepts a slave, reads its reports, sends any bytes cut anywhere
//	Proxy        sits on a link: delays it, makes one way go silent, cuts it after so many bytes
//	Unreadable   a disk that cannot read what lies after the first page of a file
//	Hang         a disk whose syncs, or other operations, do not return
//	Leaks        goroutines, open files and heap are back at the end of a test
//	Diff         two store folders: log bytes from common start to common end, queue units
//
// All of them are for the goroutine of one test. What waits has a bound (Patience) and fails the test beyond it; nothing
// sleeps for a fixed time.
//
//	slave ── Proxy ── master        Up: what the client says        Down: what it receives
//
// What this package does not do: it knows no record and no gRPC service; fakes that need these build on it.
package testkit
