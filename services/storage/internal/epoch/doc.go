// Package epoch decides which node may be master, which epochs a node promises, where two logs part, and what is truncated.
// Every decision is a pure function of what its caller has read; the package touches no disk, network, clock or lock, so that a
// simulation can run the production code.
//
// An epoch is the period of one master: a number, a random id, and the offset at which it began. A log's list of epochs
// says which master wrote which bytes:
//
//	list    (1, 0, #a)          (2, 700, #b)     (4, 900, #c)
//	log     |---- epoch 1 ------|--- epoch 2 ----|-- epoch 4 --- end
//	        0                   700              900
//
// Two histories agree as far as their entries are equal in all three parts, and part at the nearer end of the last common
// epoch (Part). History that RocketMQ wrote is epoch 0, is in no list and has no identity: it is compared by checksums
// (Compare). A log's rank is the highest epoch whose start it has reached, then its length (Rank).
//
//	         N - required complete nodes respond, none with a
//	         newer epoch; its own log ranks best
//	starting ────────────────────────────────────────────▶ writable master
//	   ▲  │                                                   │
//	   │  │ learns of, or is asked to promise, a newer epoch  │ the same
//	   │  ▼                                                   ▼
//	   └─ promoted ◀──────────────── slave ◀──────────────────┘ demoted
//
// The deciding functions: DecideLead (may this node be master), DecideDrain (does it hand over), DecidePromise (may that one),
// DecideFollow (the upstream's side of a Follow), DecideAnswer (the slave's), DecideEmptyFollow (a node that has forgotten what it
// promised), Watched (what a master learns from its peers), Outranked, and Readable. What they return is data: the durable Lineage
// that has to be saved first, and what to do after that.
//
// While ha.required is being changed the nodes go by what Required says: by the lowest value that messages were confirmed by, and no master
// confirms by a lower one than other nodes count by.
//
// The number grows by one with each attempt of a promotion. A node refuses a number that is more than MaxEpochJump above all that it and
// its peers know of: such numbers would soon be used up.
//
// In RocketMQ's controller mode EpochFileCache and its findConsistentPoint do this; SyncStateSet and the controller do what promises
// do here.
//
// What this package does not do: it saves nothing (package mastership owns the file), knows no addresses and starts nothing.
package epoch
