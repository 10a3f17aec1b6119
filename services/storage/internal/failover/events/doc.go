// Package events keeps a broker group's history of replication: changes of the master, truncations, stops of sends,
// and slaves that fell behind or caught up.
//
// The node that sees an event adds it to its Journal, in memory. Each node copies the journals of the others, and saves
// its own in the background; FORMAT.md has the file. An event never changes and has a unique id, so journals merge in
// any order. Changes of the master and truncations have a limit of their own, so that a flapping slave displaces none.
//
// What this package does not do: it makes nobody wait for the disk or for a peer, and no decision depends on it. An
// event is therefore lost if its node fails before a peer or the disk has it.
package events
