package node

// Node is all that a proxy does with the messages of one broker group.
type Node struct {
	*Appender
	ConsumeClient
}

// IdleHeader marks a call to a coordinator that no consumer waits for. A slave does not become the acting master for
// it. The Go client knows this name too, and checks the leader less often for such a call.
const IdleHeader = "x-tandem-idle"
