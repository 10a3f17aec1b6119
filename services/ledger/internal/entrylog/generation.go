package entrylog

import (
	"cmp"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/meta"
)

// Found makes this node, on an operator's order, the founder of a new generation with the given id and members. All
// its entries stay. A crash in between leaves the old generation, or the new one without a founder, which elects no
// leader of several members and can be founded again.
func (l *Log) Found(id uint64, owner meta.Owner) (raft.Generation, error) {
	l.mu.Lock()
	h := l.hard.Recovered(owner.Self, id, l.end.Term, l.Committed())
	l.mu.Unlock()
	if err := l.enter(h.Generation, &owner); err != nil {
		return raft.Generation{}, err
	}
	return h.Generation, l.SaveHard(h)
}

// enter makes a generation that of the folder, unless it is; with an owner, that too. It comes before the promises of
// the generation: in the old one they would be false.
func (l *Log) enter(g raft.Generation, owner *meta.Owner) error {
	l.mu.Lock()
	same := l.hard.Generation == g
	l.mu.Unlock()
	if same {
		return nil
	}
	l.keepMu.Lock()
	defer l.keepMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if err := l.begin(); err != nil {
		return err
	}
	k := l.known
	k.Generation, k.Owner = meta.Generation(g), cmp.Or(owner, k.Owner)
	if err := l.saveLog(k); err != nil {
		return err
	}
	l.hard.Generation = g
	return nil
}
