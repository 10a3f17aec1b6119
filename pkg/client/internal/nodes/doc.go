// Package nodes keeps the connections of a client to the nodes of a service and finds the node that takes changes. All
// storages of a set belong to one broker group.
//
// That node is a guess until it has accepted a change: the first address, then whatever Moved says. Search asks all addresses
// at once for their status, and once more the nodes that these name; the one with the highest epoch wins, so that an old
// master that does not know better yet is passed over.
//
//	guess ──accepted──▶ master ──NOT_MASTER or no answer──▶ survey of all addresses ─▶ of those they name ─▶ why there is none
//
// Where storages have ha.failover, a search does not wait for a silent node once a master has responded, and puts and
// reads at a node that is silent or cut off end as soon as another one is master.
//
// Calls pass a Gate, which refuses nodes of another broker group (package roster); a search passes over them.
//
// Retry says when and where a call is tried again that changes something: at the node that the error names, at one found by
// asking, or after a pause. It goes on until its limit; its pauses become shorter near the end.
//
// What this package does not do: it makes no change, and does not know what a failure means for one.
package nodes
