package replica

import "time"

// Change is a kind of change that may have to wait for peers.
type Change int

// The kinds of changes.
const (
	// AccountChange changes or imports accounts.
	AccountChange Change = iota
	// Reset moves the offsets of a consumer group.
	Reset
	// GroupStart saves the first offsets of a consumer group. A leader without them would choose later ones.
	GroupStart
	// LiteSubscription changes which lite topics a member has.
	LiteSubscription
	// Handover is the last snapshot of a leader. Without it, the next leader acts as it does after a crash.
	Handover
)

// quorum says which nodes must have saved a change.
type quorum int

const (
	// nobody means that the leader's own disk is enough.
	nobody quorum = iota
	// asSend means as many peers as a send needs slaves at that moment, which is none for a master that is alone.
	asSend
	// allPeers means every peer.
	allPeers
	// reachablePeers means every peer, but a peer whose call fails is not asked again.
	reachablePeers
	// anyFollower means any node that fetches the snapshots, which may be a standby.
	anyFollower
)

// wait is whom a change waits for, and for how long at most.
type wait struct {
	quorum quorum
	limit  time.Duration
}

// rule is what a kind of change touches, and what it waits for.
type rule struct {
	subjects []Subject
	wait     wait
}

var rules = [...]rule{
	AccountChange:    {[]Subject{Accounts}, wait{asSend, 2 * time.Second}},
	Reset:            {[]Subject{Offsets}, wait{allPeers, 2 * time.Second}},
	GroupStart:       {[]Subject{Offsets}, wait{reachablePeers, 300 * time.Millisecond}},
	LiteSubscription: {[]Subject{Snapshots}, wait{anyFollower, 300 * time.Millisecond}},
	Handover:         {[]Subject{Snapshots}, wait{anyFollower, time.Second}},
}
