// Package world runs the programs of a cluster on simulated machines, in one testing/synctest bubble.
//
// Each program is loaded and served as its main function does it, with a service.Machine of its own: sockets of simnet,
// a disk of memfs, and a boot id. A supervisor starts each service again unless a fault holds it back. Each fault
// returns the function that heals it, and faults may overlap. A process is configured when it starts, so it learns the
// new address of a machine by a restart.
//
// Go cannot end goroutines. So a process that is killed loses its sockets, its service goes on with a copy of the disk,
// and the process then stops in order, unseen.
//
// On an unchanged Go disks take no time, because a goroutine that waits for a mutex stops the bubble's clock. With the
// runtime of package replay they do, and processes can be frozen and starved.
//
// What this package does not do: all clocks run at the same rate, and reads of a disk take no time.
package world
