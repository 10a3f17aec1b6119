// Package spawn starts and watches child processes.
//
//	Start    a command whose output is appended to a log
//	Await    until something is true of the process, such as a text that it prints; the end of the process ends the wait
//	Kill     as a crash does; Stop as an operator does
//	Running  whether a process that an earlier parent started still has its log open
//	Ports    addresses that a process finds again when it is started again
//
// A child does not outlive its parent, unless the command says so itself. Nothing here starts a process a second time: for that,
// call Start again.
package spawn
