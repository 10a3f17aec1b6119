// Package faults has what a harness mistreats: processes that it kills and freezes, and links between them that it cuts, holds and
// slows down.
//
//	Process    start, kill -9, SIGSTOP and SIGCONT, SIGTERM; notes an unexpected exit
//	Link       TCP connections that are passed on: Cut, CutAfter, Hold one way or both, Slow, until Heal
//	Disk       a small file system: Fill, until Free
//
// What this package does not do: it knows neither storages nor ledgers, and makes no plan.
package faults
