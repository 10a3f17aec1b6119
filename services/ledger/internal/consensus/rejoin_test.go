package consensus

import (
	"testing"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// TestSceneVoteAfterItsEntries: no Ready saves the vote of a wiped node together with what earns it, as the node may be
// killed between the two writes.
func TestSceneVoteAfterItsEntries(t *testing.T) {
	for name, earns := range map[string]raft.Message{
		"entries": {Type: raft.Append, Index: raft.NoIndex, LogTerm: raft.NoTerm, Entries: runs(1, 1, 1).log},
		"a reset": {Type: raft.Truncate, Index: 2, LogTerm: 1, Reset: true},
	} {
		b := wiped(t, "a", 0)
		b.step(raft.Message{Type: raft.Heartbeat, From: "b", Term: 1})
		answer := raft.Message{Type: raft.RejoinAnswer, From: "c", Term: 1, Nonce: b.c.incarnation}
		b.step(answer)
		answer.From, answer.Leads, answer.End = "b", true, 2
		b.step(answer)

		earns.From, earns.To, earns.Term, earns.Nonce = "b", "a", 1, b.c.incarnation
		b.want(name, b.c.Step(b.now, earns), raft.OK)
		r := b.c.Ready()
		b.want("a vote together with "+name, r.HardState != nil && r.HardState.Voter, false)
		b.save(r)
		b.c.Advance()
		b.work()
		if r.Flush {
			b.want("a vote during the flush", b.hard.Voter, false)
			b.endFlush()
		}
		b.want("a vote after "+name, b.hard.Voter, true)
	}
}
