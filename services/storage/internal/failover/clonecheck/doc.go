// Package clonecheck decides whether a process that calls as a node is the one at that node's listed address.
//
// A copy of a machine has the node's id, address and folder. If it could confirm puts while the original votes, an
// election would lose them. So each process has a random number, which it names in its calls and in its answers. A
// Registry compares a caller's number with the number of the process that answers at the address.
//
// Only an answer changes what is known of an address, so silence revokes nothing. Source addresses are only shown,
// because proxies and address translation change them.
//
// What this package does not do: it saves nothing, and it cannot tell a process from a copy of its running memory.
package clonecheck
