// Command run plays many seeds of package sim, each in a process of its own, and sums them up. It is `make simulate`.
//
// Each seed is played for each layout and form. A result is kept in a folder that is named after the test program's
// hash, so the same command goes on where it was interrupted, and a changed program begins anew. The timeline of a
// failed run stays beside its result. With -twice, each run is played again and must have the same history. The exit
// code is 1 if a run has failed or differs, and 2 if the command could not do its work.
package main
