package raft

// Reason says why a message or a client's request was refused. It is not an error type, because each caller translates
// it into an error or a status of its own.
type Reason uint8

// These are the reasons. The core raises an Alarm for OtherLeader, CommittedConflict and TruncateCommitted.
const (
	OK                Reason = iota
	BadMessage               // The type is unknown, or a field has an impossible value.
	UnknownPeer              // The named node is not a member, or is this node itself.
	WrongTarget              // The message is addressed to another node.
	OldTerm                  // The message has an outdated term.
	OtherLeader              // The sender claims to lead a term that has another leader.
	NotLeader                // The request needs the leader, and this node does not lead.
	NoLeader                 // This node knows no leader.
	StaleAnswer              // The answer belongs to a request that is no longer current.
	BadBatch                 // The entries of an Append have invalid indexes, terms, sizes or kinds.
	Gap                      // The follower's log ends before the entry that the leader's message names.
	Conflict                 // The follower has a different entry at this index.
	CommittedConflict        // A different entry is already committed at this index.
	TruncateCommitted        // The truncation would remove committed entries.
	TruncateStale            // The truncation is based on an outdated comparison of the logs.
	CommitBeyondEnd          // The announced commit index lies beyond the follower's entries.
	Overload                 // The follower has too many unwritten bytes. The leader will repeat the Append.
	LeaderAlive              // The voter has heard from a leader within the election timeout.
	AlreadyVoted             // The voter has voted for another node, or knows the leader of this term.
	ShortLog                 // The candidate's log is less up to date than the voter's log.
	NotVoter                 // This node may not vote or be elected at present.
	BadProposal              // The proposal is empty, or an entry has an invalid size or kind.
	PendingFull              // Too many entries are uncommitted or unwritten (DLedger's LEADER_PENDING_FULL).
	Transferring             // A leadership transfer is in progress (DLedger's LEADER_TRANSFERRING).
	TransferLag              // The target of a transfer is too far behind, does not answer, or cannot vote.
	ReadsFull                // Too many reads are waiting.
	PurgeUncommitted         // The purge would remove entries that are not committed.
	WrongGeneration          // The sender's log is from before or after a recovery of the group; see Generation.
	Founding                 // The group was recovered from one node's log, and no quorum has copied that log yet.
	WrongGroup               // The sender belongs to another group with the same name.
	PeersDiffer              // The sender was configured with different initial members.
	NumReasons
)

var reasonTexts = [...]string{
	OK:                "ok",
	BadMessage:        "the message is malformed",
	UnknownPeer:       "the node is not another member of the group",
	WrongTarget:       "the message is for another node",
	OldTerm:           "the message has an outdated term",
	OtherLeader:       "two nodes claim to lead the same term",
	NotLeader:         "this node is not the leader",
	NoLeader:          "no leader is known",
	StaleAnswer:       "the answer belongs to an outdated request",
	BadBatch:          "the batch of entries is malformed",
	Gap:               "the follower's log ends before the entry that the leader has named",
	Conflict:          "the follower has a different entry at this index",
	CommittedConflict: "a different entry is already committed at this index",
	TruncateCommitted: "the truncation would remove committed entries",
	TruncateStale:     "the truncation is based on an outdated comparison of the logs",
	CommitBeyondEnd:   "the commit index lies beyond the end of the follower's log",
	Overload:          "the follower has too many unwritten bytes",
	LeaderAlive:       "the voter has recently heard from a leader",
	AlreadyVoted:      "the voter has already voted, or knows the leader of this term",
	ShortLog:          "the candidate's log is less up to date than the voter's log",
	NotVoter:          "the node may not vote or be elected at present",
	BadProposal:       "the batch is empty, or an entry has an invalid size or kind",
	PendingFull:       "too many entries are not committed yet",
	Transferring:      "leadership is being transferred",
	TransferLag:       "the chosen member cannot take over now; it may be behind, unreachable, or unable to vote",
	ReadsFull:         "too many reads are waiting",
	PurgeUncommitted:  "the purge would remove entries that are not committed",
	WrongGeneration:   "a recovery of the group has separated the sender's log from this node's log",
	Founding:          "the group was recovered from one node, and no majority has copied that node's log yet",
	WrongGroup:        "the sender belongs to another group with the same name",
	PeersDiffer:       "the sender was configured with different members",
	NumReasons:        "?",
}

func (r Reason) String() string { return reasonTexts[min(int(r), len(reasonTexts)-1)] }
