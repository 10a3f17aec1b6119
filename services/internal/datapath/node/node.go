package node

// Node is all that a proxy does with the messages of one broker group.
type Node struct {
	*Appender
	Consumer
}
