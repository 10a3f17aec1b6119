// Package cli has the commands of tandemctl: their flags, their output and the advice below an error. A file holds one
// command, or a few that belong together. The work is done by pkg/client and by the packages beside this one.
//
// Commands write results to stdout and everything else to stderr. The exit code is 0 (done), 1 (failed, or differs)
// or 2 (wrong command line). No command needs a terminal; on one, status -w and verify redraw in place.
package cli
