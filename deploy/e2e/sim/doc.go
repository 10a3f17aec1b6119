// Package sim plays a whole cluster under faults, on a simulated network, disks and clock, and checks what the manual
// promises. `make simulate` plays many seeds by the command in run. One seed, with its timeline:
//
//	go test ./deploy/e2e/sim -run Seed -v -seed 7 -layout witness -form broker -duration 10m
//
// The real programs (package world) serve applications (apps) over TCP in memory (simnet), all in one testing/synctest
// bubble. A run is a row of episodes. Each begins with a healthy cluster, adds up to four faults, heals them in any
// order, and waits until the status reports no problem. Meanwhile an operator changes tables and accounts, resets
// groups, promotes nodes and replaces machines, and a monitor checks that groups and clients are served where the
// layout must bear the faults. At the end the logs are read, and package judge accounts for each message.
//
// Every third seed (2, 5, 8 and so on) enforces rights, and every fourth (4, 8, 12) has retention. With retention the
// masters' logs are archived during the run, so that the judge still knows each message that was stored, and one
// consumer is so slow that it reads where files are removed.
//
// The seed chooses the faults, their targets and their times. Go's scheduler does not follow it, and neither does the
// traffic. So a seed plays nearly the same faults again, but not the same history.
//
// What this package does not do: it plays no ledger and no TLS, and changes addresses only in pairs with a witness.
// Computing takes no
// time in a bubble, so it finds no race that needs a slow goroutine.
package sim
