// Package litehome decides which broker group stores the next message of a lite topic. That broker group is the lite
// topic's home. The proxy and tandemctl both follow this rule, so a lite topic has one order.
//
// The home is not saved anywhere: it is the broker group whose storage has the lite topic's queue. It therefore
// survives whatever the messages survive, and it ends when the lite topic expires. The hash of the name only places a
// lite topic that no broker group has.
//
// A lite topic can have parts in several broker groups, for example after its home was made read-only. It then goes on
// in the part to which the last message was sent.
//
// What this package does not do: it remembers nothing, moves no messages, and does not order the parts for consumers.
package litehome
