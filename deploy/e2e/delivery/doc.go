// Command delivery shows that messages which wait are delivered on time and through faults: `make delivery`.
//
//	delayed        timers and levels of up to a minute, half of each, at an even rate on a master and two slaves. The
//	               master is killed after a third of them and changed by a promotion after two
//	waiting        one node is filled with messages that wait for hours, killed and stopped
//	transactions   a third each is committed, rolled back and left to checks; the master of three is killed halfway
//
// Lateness is the time from when a message was due until a reader of pkg/client had it. A change of the master lasts
// from the fault until the group is ready again; messages that were due from 1 s before it until 2 s after it are
// reported apart. Memory is anonymous resident memory. It is flat if the second half of the messages adds at most
// 24 MiB to the most that the first half took. A node is ready when it accepts writes, delivers, and counts all
// messages.
package main
