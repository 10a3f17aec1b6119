// Command parity plays the same applications on RocketMQ and on Tandem, and compares what they see: make parity.
//
// A seed and a number give a scenario (generate.go, limits.go, members.go). One JVM with both of RocketMQ's clients
// (java/) plays many side by side, each on both servers at once, and reports events. The events of a play become an
// outcome, which has no times and nothing that differs by chance (outcome.go). Where the outcomes differ, RocketMQ
// plays the scenario again, since any of its outcomes is right; Tandem never does (judge.go). What still differs is a
// failure, unless deploy/docs/reference/differences.md has an entry for it (list.go, rules.go).
//
//	-seed n -count 200   the scenarios 0 to 199 of a seed; without -seed a new one is chosen
//	-only 17,40          these scenarios alone; with -v also their outcomes
//	-quick               leaves out the scenarios that wait for long
//	-ref commit          plays that revision of Tandem in place of the one in -bin
//
// It starts one node of each server and brings about no faults: the torture harnesses do. Needs java 17 and mvn.
package main
