// Package sendorder keeps concurrent puts to one queue in the order in which they were begun, without making each wait
// for the answer to the one before.
//
// A caller takes a Ticket in the line of its queue. Puts travel on streams that number them. A put may join a stream
// when all puts before it have ended, or when the one before it is on that stream (Ticket.Join). It then names that
// put, and the node turns it back unless that one is in the log. So a refusal lets no put overtake another.
//
// Repeated puts overlap in the same way, so a line that a new master takes over does not cost a round trip for each of
// its puts. Only a node that keeps refusing gets them one by one, until it stores one (Ticket.Stored).
//
// What this package does not do: it sends nothing, and a put that fails does not fail those behind it.
package sendorder
