// Package group keeps the connections of a client to the members of a ledger's group and finds the leader among them.
//
// The leader is a guess until it has accepted an append: the first address, then whatever Moved says. Find asks all
// addresses at once for their Status: the leader of the newest term wins, so that an isolated leader is passed over, and
// a node that is silent is not waited for when a majority has spoken.
//
//	guess ──accepted──▶ leader ──NOT_LEADER──▶ the address that it names
//	                           ──no answer──▶ survey ─▶ a leader, or one that they name ─▶ ErrNoLeader
//
// Once a node has shown a generation, answers of older ones are errors: see Generations. So are answers of
// another group, once the client has chosen the one that most of its addresses show.
//
// What this package does not do: it makes no append and does not know what a failure means for one.
package group
