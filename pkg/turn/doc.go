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
//	has not left, or is repeated   not yet
//
// A put that is repeated waits until all before it have ended.
//
// What this package does not do: it sends nothing, and a put that fails does not fail those behind it.
package turn
