package node

// IdleHeader marks a call to a coordinator that no consumer waits for. A slave does not begin to stand in for it.
const IdleHeader = "x-tandem-idle"
