package coordinator

import (
	"context"
	"errors"
	"sync"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// A stand-in may lack the settings of a group that it does not know. Where it lets the pullers of such a group pass
// over old messages, it marks that start as provisional. The next master knows the settings, and sends the group back
// if they ask for those messages. A repeat of old messages could not be taken back in such a way.

// guesses has the starts beyond old messages that a stand-in has offered to unknown groups. The zero value is empty.
type guesses struct {
	mu     sync.Mutex
	starts map[groupQueue]int64
}

// add reports false if too many are noted already, or if the group's name is too long for a mark.
func (gs *guesses) add(q groupQueue, start int64) bool {
	if entry.ValidateGroupName(table.Provisional.Of(q.group)) != nil {
		return false
	}
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if _, noted := gs.starts[q]; !noted && len(gs.starts) >= maxCount {
		return false
	}
	if gs.starts == nil {
		gs.starts = map[groupQueue]int64{}
	}
	gs.starts[q] = start
	return true
}

// takenBy returns the offered start in a queue if a puller begins there or later, and has not asked for that itself.
func (gs *guesses) takenBy(q groupQueue, claim *configsyncv1.PositionClaim) (start int64, taken bool) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	start, offered := gs.starts[q]
	ownChoice := claim.GetChosen() && (claim.GetStart() == nil || claim.GetStart().Timestamp != nil)
	return start, offered && claim != nil && claim.GetCommitted() >= start && !ownChoice && claim.GetBroadcaster() == ""
}

// markProvisionalStart marks the queues in which a group has no offset yet, if a puller takes a guessed start. The
// marks are saved before the group's first offsets, so no master gets the offsets without them.
func (st *standIn) markProvisionalStart(ctx context.Context, q groupQueue, claim *configsyncv1.PositionClaim) error {
	hasOffset := func(id int32) bool {
		at, _ := st.offsetIn(groupQueue{q.group, q.topic, id})
		return at.Offset != entry.NoOffset
	}
	guess, taken := st.guesses.takenBy(q, claim)
	if !taken || hasOffset(q.id) {
		return nil
	}
	firsts, starts, err := st.firstsAndStarts(ctx, q.group, q.topic)
	if err != nil || guess <= firsts[q.id] {
		return err
	}
	var marks []table.Commit
	for id, start := range starts {
		mark := table.Commit{Topic: q.topic, Group: table.Provisional.Of(q.group), Queue: id, Offset: start}
		if start > firsts[id] && !hasOffset(id) {
			marks = append(marks, mark)
		}
	}
	return st.commit(ctx, marks, true)
}

// reviewStarts resets each group with a provisional start to the first message of the queues that it would read from
// there at this master, and removes the marks in the same write.
func (ld *leader) reviewStarts(ctx context.Context, marked []groupTopic) error {
	var all []table.Reset
	for _, x := range marked {
		firsts, starts, err := ld.firstsAndStarts(ctx, x.group, x.topic)
		if err != nil && !errors.Is(err, errNoTopic) {
			return err
		}
		name := table.Provisional.Of(x.group)
		for _, mark := range ld.o.Tables.Offsets(x.topic, name) {
			if mark.Offset == entry.NoOffset {
				continue
			}
			if first, exists := firsts[mark.Queue]; exists && starts[mark.Queue] <= first && first < mark.Offset {
				all = append(all, table.Reset{Topic: x.topic, Group: x.group, Queue: mark.Queue, Offset: first})
			}
			all = append(all, table.Reset{Topic: x.topic, Group: name, Queue: mark.Queue, Offset: entry.NoOffset})
		}
	}
	return ld.write(ctx, all)
}
