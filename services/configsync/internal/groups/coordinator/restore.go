package coordinator

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/position"
)

// askAgain is the pause between two questions whether a storage or a peer has caught up.
const askAgain = 10 * time.Millisecond

// inheritance is the snapshots that a session starts from.
type inheritance struct {
	newest *snapshot.Snapshot   // it knows most of what leaders have done
	others []*snapshot.Snapshot // of the same epoch; they may have what stand-ins have done
	all    []*snapshot.Snapshot // of any epoch
	silent []string             // the peers that can hide a newer snapshot, or a rival's
	// incomplete says that a master may have served consumers after the newest snapshot.
	incomplete bool
}

// takeover says how a session has begun.
type takeover struct {
	restored  int64    // the stamp of the snapshot that the session began with
	lacksFrom int64    // the version from which on that snapshot may lack reports
	crashed   bool     // that snapshot was not the last state of its coordinator
	overlap   int64    // milliseconds by which the waits after a crash begin later; see leader.overlap
	keptSite  bool     // the other site has had a generation since, and has given it back unused
	replayed  sync.Map // the callers that have repeated their reports since then
}

// beginWith notes the snapshot of a session. If the last master may have gone on without this node, a stand-in's
// snapshot lacks the reports that this master has taken meanwhile, however new its stamp is.
func (t *takeover) beginWith(from *snapshot.Snapshot, role storageclient.Role) {
	t.restored, t.lacksFrom = from.Stamp(), from.Stamp()
	if !role.Continues(from.Epoch()) {
		t.lacksFrom = from.Version
	}
}

// restore starts the session from snapshots, as far as they count in the present log. s.lineage is set.
func (s *session) restore(ctx context.Context, role storageclient.Role, found inheritance) error {
	from := found.newest
	hasOffsets := s.o.Tables.Snapshot(entry.ConsumerOffsets).Len() > 0
	s.identity.EpochId = s.lineage.Last().ID
	s.truncations.history = s.nextHistory(from, role, hasOffsets)
	s.saver.noteChange()
	shared := s.sharedWith(from)
	for _, e := range s.lineage {
		s.receipts.issuers[e.Epoch] = snapshot.Issuer{Key: s.keyOf(e), Shared: s.lineage.Shared(e.Epoch, nil)}
	}
	if from.Data == nil {
		// A group's start is saved before it gets a message, so without offsets no member can hold one.
		s.takeover.crashed = hasOffsets
		if s.truncations.history.ID != 0 {
			s.truncations.chain = position.TruncationChain{{LogOffset: s.truncations.history.LogOffset}}
		}
		s.restoreLocks(nil, !s.takeover.crashed, 0)
		return nil
	}
	s.keepIssuers(from, shared)
	s.keepTruncations(from, shared)
	s.endRivals(found.all)
	// A promotion skips an epoch. A coordinator that led in between has saved a newer snapshot before its first call, so
	// only a silent peer can hide one.
	missedGeneration := s.hasMissedGeneration(from)
	s.takeover.crashed = !from.Last || found.incomplete || missedGeneration ||
		s.epoch > from.Epoch()+1 && len(found.silent) > 0
	state := s.stateInLog(from, shared, role)
	s.notes.Inherit(&state.Notes)
	s.joinRewinds(found.all, from.Lineage)
	s.joinOthers(state, found.others, shared, role)
	if err := s.loseInheritedReaches(ctx, from); err != nil {
		return err
	}
	if err := s.truncate(ctx, state.Subscriptions, shared); err != nil {
		return err
	}
	// A stand-in obeys no expiry, so its snapshot knows only as much of them as the version that it began with.
	if err := s.dropExpired(ctx, state, min(from.Taken, from.Version)); err != nil {
		return err
	}
	s.began = time.Now() // the grace of restored leases counts from when acknowledgements are taken
	s.takeover.beginWith(from, role)
	s.saver.version.Store(from.Stamp())
	s.restoreLocks(from.Locks, !s.takeover.crashed && from.Locks != nil, time.Now().UnixMilli()-from.Taken)
	if s.hasMissedOtherSite(from) {
		s.pullers.IgnoreRosters()
	}
	s.lite.origin = s.liteOriginOf(found)
	s.resumeAll(state, missedGeneration)
	s.resumeLite(&state.Lite)
	if from.Delivery > 0 { // far above the numbers that a crash has lost, or that other sessions from this snapshot use
		s.receipts.deliveries.Store(from.Delivery + 1<<32 + rand.Uint64N(1<<40))
	}
	return nil
}

func (s *session) restoreLocks(saved *snapshot.Locks, exact bool, age int64) {
	s.pullers.RestoreLocks(saved, exact, age)
	if !exact {
		s.pullers.ProlongDoubt(s.takeover.overlap)
	}
}

func (s *session) resumeAll(from *snapshot.State, missedGeneration bool) {
	for _, x := range from.Subscriptions {
		if missedGeneration { // The members of the other site may still work in ordered queues.
			x.Callers = append(x.Callers, otherSiteCaller)
		}
		s.resume(x, from.Members[x.Group])
	}
}

// joinOthers adds the progress in the other snapshots of an epoch to the state of its newest one.
func (s *session) joinOthers(newest *snapshot.State, others []*snapshot.Snapshot, shared int64, role storageclient.Role) {
	for _, from := range others {
		other := s.stateInLog(from, shared, role)
		s.notes.StartTimes.Join(&other.Notes.StartTimes)
		if from.IsOfStandIn() {
			s.joinPullers(other)
		}
		// No stand-in serves lite topics, and what an older snapshot has of one may be of its earlier life.
		other.Subscriptions = slices.DeleteFunc(other.Subscriptions, isOfLiteTopic)
		newest.Join(other, s.hasOffsets)
	}
}

// joinPullers adds what a stand-in knows of pullers, which would otherwise seem to come from an unknown log.
func (s *session) joinPullers(standIn *snapshot.State) {
	s.notes.Reaches.Join(&standIn.Notes.Reaches)
	s.notes.Broadcasters.JoinUnknown(&standIn.Notes.Broadcasters)
}

// sharedWith returns the offset below which the log of a snapshot is the present one.
func (s *session) sharedWith(other *snapshot.Snapshot) int64 {
	return s.lineage.Shared(other.Epoch(), []epochs.History{other.Lineage})
}

// keepTruncations takes over what a snapshot knows of truncations, and adds the one with which the session begins. That
// one may lie before the last epoch, if no snapshot has come from the epochs in between.
func (s *session) keepTruncations(from *snapshot.Snapshot, shared int64) {
	s.truncations.chain = from.Chain
	if s.truncations.hasTruncated = s.truncations.history != from.History; s.truncations.hasTruncated {
		at := min(s.truncations.history.LogOffset, shared)
		s.truncations.chain = s.truncations.chain.Extend(position.ChainLink{PreviousID: from.History.ID, LogOffset: at})
	}
}

// stateOf decodes a snapshot. One that cannot be read counts as empty.
func (s *session) stateOf(from *snapshot.Snapshot) *snapshot.State {
	st, err := from.Decode(1, time.Now().UnixMilli(), s.takeover.crashed)
	if err != nil {
		s.saver.file.WarnUnreadable(err)
	}
	return st
}

// stateInLog decodes a snapshot without the progress that may rely on retries which this node's log lacks.
func (s *session) stateInLog(from *snapshot.Snapshot, shared int64, role storageclient.Role) *snapshot.State {
	st := s.stateOf(from)
	if s.isOfLostSite(from, role) {
		s.returnToOffsets(st, from.Taken)
	}
	s.undoLostCopies(st, shared, role)
	return st
}

// undoLostCopies takes subscriptions back to their saved offsets if this node's log lacks a retry or dead letter that
// has finished one of their messages. Held marks guard the offsets, but a snapshot can be newer than the table.
func (s *session) undoLostCopies(st *snapshot.State, shared int64, role storageclient.Role) {
	for i := range st.Subscriptions {
		x := &st.Subscriptions[i]
		// With elections a quorum has each copy, so the next master has it even if this stand-in does not.
		if x.CopyEnd <= shared && (role.Failover && !copiesOtherSite(role) || !s.server.lacksLog(x.CopyEnd)) {
			continue
		}
		x.CopyEnd = 0
		for _, q := range x.Queues {
			q.Reopen(s.savedOffset(*x, q))
		}
	}
}

// savedOffset returns the group's offset in a queue of a snapshot, or 0 if it has none.
func (s *session) savedOffset(x snapshot.Subscription, q snapshot.Queue) int64 {
	at, _ := s.offsetIn(groupQueue{x.Group, q.Source.Topic(x.Group, x.Topic), q.ID})
	return max(at.Offset, 0)
}

// hasOffsets reports whether a group has an offset in any queue of a topic.
func (s *session) hasOffsets(group, topic string) bool {
	return entry.NewOffsets(s.o.Tables.Offsets(topic, group)...).Any()
}

// maxUnlisted bounds the epochs without a message whose receipts still count.
const maxUnlisted = 64

// keepIssuers lets the receipts of a snapshot's epochs count that the lineage lacks. Each change of the master of an
// idle log drops one there, and members may hold a batch over several.
func (s *session) keepIssuers(from *snapshot.Snapshot, shared int64) {
	s.receipts.unlisted = map[int64]snapshot.Issuer{}
	if _, listed := s.receipts.issuers[from.Epoch()]; !listed {
		s.receipts.unlisted[from.Epoch()] = snapshot.Issuer{Key: s.keyOf(from.Lineage.Last()), Shared: shared}
	}
	for epoch, by := range from.Unlisted {
		if _, listed := s.receipts.issuers[epoch]; !listed {
			s.receipts.unlisted[epoch] = snapshot.Issuer{Key: by.Key, Shared: min(by.Shared, shared)}
		}
	}
	epochs := slices.Sorted(maps.Keys(s.receipts.unlisted))
	for _, epoch := range epochs[:max(0, len(epochs)-maxUnlisted)] {
		delete(s.receipts.unlisted, epoch)
	}
	maps.Copy(s.receipts.issuers, s.receipts.unlisted)
}

// resume goes on with a subscription of a snapshot, and with the members of its group. The limits only refuse new
// ones: the snapshots of several nodes can exceed them together.
func (s *session) resume(x snapshot.Subscription, members map[string]*inflight.Member) {
	s.mu.Lock()
	g := s.ensureGroup(x.Group)
	s.mu.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.members == nil {
		g.members = make(map[string]*member, len(members))
		for id, m := range members {
			g.members[id] = &member{Member: m}
		}
		s.load.members.Add(int64(len(members)))
	}
	s.quotaOf(x.Topic).Add(1)
	if parent, name, isLite := lite.Split(x.Topic); isLite && name == "" {
		g.bindLite(parent, x.Callers)
	} else {
		g.addSubscription(x)
	}
}

// keyOf derives the key of receipts from an epoch's random id, which later masters know and a proxy's clients do not.
func (s *session) keyOf(e epochs.Entry) uint64 {
	return xxhash.Sum64(fmt.Appendln(nil, s.o.Cluster, s.o.BrokerName, e.Epoch, e.ID))
}

// truncate forgets the messages from an offset of the log on. It waits up to StartWait for those before it to become
// readable; what it forgets needlessly is delivered again.
func (s *session) truncate(ctx context.Context, all []snapshot.Subscription, offset int64) error {
	if offset == math.MaxInt64 || len(all) == 0 {
		return nil
	}
	var ends storageclient.Ends
	end := func(x snapshot.Subscription, q snapshot.Queue) int64 {
		return ends.Max(q.Source.Topic(x.Group, x.Topic), q.ID)
	}
	exceeds := func(x snapshot.Subscription) bool {
		return slices.ContainsFunc(x.Queues, func(q snapshot.Queue) bool { return q.Next() > end(x, q) })
	}
	for deadline := time.Now().Add(s.o.StartWait); ; {
		below, final, err := s.o.Storage.Below(ctx, offset)
		if err != nil {
			return err
		}
		ends = below
		if final || !slices.ContainsFunc(all, exceeds) || !time.Now().Before(deadline) {
			break
		}
		if !backoff.Sleep(ctx, askAgain) {
			return ctx.Err()
		}
	}
	for _, x := range all {
		for _, q := range x.Queues {
			q.Truncate(end(x, q))
		}
	}
	return nil
}
