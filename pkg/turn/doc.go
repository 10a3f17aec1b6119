// Package turn keeps concurrent puts to one queue in the order in which they were begun, without making each wait for
// the answer to the one before.
//
// A caller takes a Turn in the line of its queue, and passes it to the put in its context. The put leaves when the one
// before it cannot be overtaken any more:
//
//	the put before it              the put may leave
//	has ended                      on any way
//	is in the log of a node        on any way to that node
//	is queued on a stream          on that stream
//	has not left (again)           not yet
//
// A put that is repeated at the node where it has failed waits until all before it have ended. At another node the
// table holds for it, so a line that a new master takes over does not cost a round trip for each of its puts.
//
// On a stream that numbers its puts (Turn.Join), each put names the one before it. The node turns it back unless that
// one is in the log, so a refusal lets no put overtake another. Repeated puts therefore overlap there, also at the node
// where they have failed. Only a node that keeps refusing gets them one by one, until it stores one (Turn.Stored).
//
// What this package does not do: it sends nothing, and a put that fails does not fail those behind it.
package turn
