// Package roster keeps a client away from nodes of another broker group that are among its addresses by mistake. Such
// a node would store messages where no consumer looks for them, and answer reads with other messages.
//
// Before its first call a client with several addresses asks all of them for cluster and brokerName. Its group is the
// one that most of them report; on a tie, the earliest address decides. An answer counts also after the node has died.
// Groups with the same names are distinguished in the same way, by the id of their log. A client with one address asks
// only before it goes to a master that this node names.
// Each client has a roster of its own unless its options name one, as the proxy's clients of one group do.
//
// What this package does not do: it cannot know the group of a node that has never answered, and does not restrict the
// Admin of an address.
package roster
