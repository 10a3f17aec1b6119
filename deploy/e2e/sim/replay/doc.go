// Package replay is what the simulation gains from a changed runtime of Go, which the command in overlay provides.
//
//   - The seed chooses the next goroutine, the case of a select, the order of a map and all random numbers. So one
//     program plays the same history for a seed.
//   - The clock goes on while a goroutine waits for a mutex. So a disk can take time.
//   - The goroutines of one simulated process can be held up. So a process can be frozen, or starved of CPU time.
//   - Each simulated process has a wall clock of its own. So the clock of a machine can be wrong.
//   - A simulated process can have a memory limit of its own, and its part of the heap can be measured.
//
// On an unchanged Go, Available is false, and the functions do nothing.
//
// What this package does not do: goroutines take turns only where they wait, so it finds no data race.
package replay
