// Package rounds plays the rounds of tortureledger: seeded plans of faults, rounds and their report.
//
// A cluster lives for five rounds, and then a fresh one follows. The run ends at the first round with a violation.
// What a fault does and what is checked is the harness's matter.
package rounds
