package raft

// MessageType names a message. The four pushes and their answers keep DLedger's names.
type MessageType uint8

// Messages. "echo" fields come back unchanged in the answer.
const (
	Compare         MessageType = iota + 1 // Index, LogTerm: do you hold this entry?; Seq echo
	CompareAnswer                          // Index, LogTerm: my nearest entry not above; End; Nonce: this incarnation of the node
	Truncate                               // Index, LogTerm: the last entry to keep; Reset: begin anew after it; Nonce of the answer it rests on; Seq echo
	TruncateAnswer                         // Index, End
	Append                                 // Index, LogTerm: the entry before; Count, Bytes (out), Entries (in); Commit; Seq echo
	AppendAnswer                           // Index: my log equals yours up to it, durably; End, Commit. Refused: Index, LogTerm as in CompareAnswer
	Commit                                 // an Append without entries; moves only the commit index
	CommitAnswer                           // as AppendAnswer
	Heartbeat                              // Round, Sent echo; Floor, Peers
	HeartbeatAnswer                        // End, Commit, Silence, Floor, Full
	PreVote                                // Term: the one asked for; Index, LogTerm: the log's end
	PreVoteAnswer                          // granted: Term as asked for; Refused: the voter's Term
	Vote                                   // Index, LogTerm: the log's end; Force: the leader wants it
	VoteAnswer                             //
	TakeLeadership                         // from the leader to the one that shall follow it
	ReadIndex                              // ReadID, Nonce echo
	ReadIndexAnswer                        // Index, or Refused
	Rejoin                                 // Nonce echo: asks for the term, and a leader for the end of its log
	RejoinAnswer                           // Term, Leads, End
	lastType
)

var typeNames = [...]string{
	"?", "COMPARE", "COMPARE_ANSWER", "TRUNCATE", "TRUNCATE_ANSWER", "APPEND", "APPEND_ANSWER", "COMMIT", "COMMIT_ANSWER", "HEARTBEAT",
	"HEARTBEAT_ANSWER", "PRE_VOTE", "PRE_VOTE_ANSWER", "VOTE", "VOTE_ANSWER", "TAKE_LEADERSHIP", "READ_INDEX", "READ_INDEX_ANSWER", "REJOIN",
	"REJOIN_ANSWER", "?",
}

func (t MessageType) String() string { return typeNames[min(int(t), len(typeNames)-1)] }

// Message is what members say to each other. Which fields count is said at the types.
type Message struct {
	Type     MessageType
	From, To NodeID
	Term     Term // of the sender

	Group      Identity   // of the sender
	Generation Generation // of the sender
	PeersSum   uint64     // Record.Sum of a voter whose members have never changed; else 0
	Peers      *Record    // Heartbeat: the members, if they have never changed and the receiver may have no vote
	// Keys: of a request the sender's own, and the receiver's as the sender's record has it. An answer swaps them.
	FromKey, ToKey Key
	RecordIndex    Index   // of the sender's newest record; 0: its members have never changed
	Base           *Record // Truncate with Reset: the record in force at Index; nil: the configured members

	Index   Index
	LogTerm Term
	Commit  Index
	End     Index // last entry of the sender
	Floor   Index // the entries before it are to be purged

	Count   int     // Append, outgoing: entries Index+1 to Index+Count, which the driver adds from its log
	Bytes   int64   // Append, outgoing: what they take
	Entries []Entry // Append, incoming

	Seq   uint64
	Round uint64
	Sent  Ticks // on the leader's clock
	// Silence is how long after the heartbeat the sender votes for no other candidate.
	Silence Ticks
	Nonce   uint64
	ReadID  uint64

	// The driver uses these two fields for its traces. The core neither reads nor sets them.
	TraceParent string // the sender's span, as a W3C traceparent
	Arrived     int64  // when the message reached this node, in Unix nanoseconds

	Refused Reason
	Force   bool
	Reset   bool
	Full    bool // the sender has no room for entries
	Leads   bool
	Founds  bool // with Leads: as the founder of its generation
	Removed bool // answers: a newer record than the receiver's is committed, and does not name it
	Learner bool // answers: the sender is no voter yet, so that nothing it says may be counted
}

// Valid says that t is one of the types above.
func (t MessageType) Valid() bool { return t > 0 && t < lastType }

// answers holds the answer's type of every request that has one.
var answers = [lastType]MessageType{
	Compare: CompareAnswer, Truncate: TruncateAnswer, Append: AppendAnswer, Commit: CommitAnswer, Heartbeat: HeartbeatAnswer,
	PreVote: PreVoteAnswer, Vote: VoteAnswer, ReadIndex: ReadIndexAnswer, Rejoin: RejoinAnswer,
}

// Answer returns the type of the answer to t, 0 for none.
func (t MessageType) Answer() MessageType { return answers[t] }

// IsAnswer says that t answers a request.
func (t MessageType) IsAnswer() bool { return t != TakeLeadership && answers[t] == 0 }

// FromBlank says that the sender holds nothing and has promised nothing.
func (m *Message) FromBlank() bool { return m.Learner && m.Term == 0 }

// FromLeader says that only a leader of m.Term sends m.
func (m *Message) FromLeader() bool {
	switch m.Type {
	case Compare, Truncate, Append, Commit, Heartbeat, TakeLeadership:
		return true
	default:
		return false
	}
}
