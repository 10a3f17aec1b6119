// Package playground runs a broker group, or a ledger's group, as child processes on this machine. It writes their
// configurations, starts them, waits until they work together, and stops them in order. It does not restart a process
// that ends. layOut decides which processes make up a node.
package playground
