// Package replica is what a config sync node knows of its peers' copies. A new leader asks its peers through a Poll,
// and every change waits for them through Replica.Await, by the table in rules.go.
package replica
