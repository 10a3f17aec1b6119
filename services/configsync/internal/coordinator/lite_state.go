package coordinator

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/tandemlog/tandem/services/configsync/internal/snapshot"
	"github.com/tandemlog/tandem/services/internal/generation"
)

// Snapshots keep the lite topics of members as a log of changes. A proxy that crashes with its coordinator cannot
// repeat them, and clients do so only every 30 s.
//
// A crash loses the last changes, and a member must not get a lite topic that it has given up. So the first removal
// marks the member as changing, and its call waits until a snapshot has the mark. Further removals cost nothing. After
// a crash such a member gets only what its proxy or its client repeats.
//
// A member may call several proxies, and each keeps a copy of its lite topics. A copy that has missed a removal must
// not bring the lite topic back. So the mark also names the one copy that may be repeated.

// liteQuietTime is how long after its last removal a member counts as changing, milliseconds. By then, proxies have
// dropped the copies that no list of the client has renewed.
const liteQuietTime = 3 * minute / 2

// Values of liteMember.trusted that are not the id of a copy.
const (
	anyCopy uint64 = 0
	noCopy  uint64 = math.MaxUint64
)

// liteLog is what has changed in a lite group since the last snapshot.
type liteLog struct {
	rows   []byte
	member *liteMember // that the last row is about
	begun  bool        // a snapshot has the group
}

func (lg *liteGroup) note(m *liteMember, change snapshot.LiteChange, name string) {
	lg.g.s.saver.noteChange()
	log := &lg.log
	if !log.begun {
		return
	}
	if log.member != m {
		log.rows, log.member = snapshot.AppendLiteRow(log.rows, snapshot.LiteOfMember, m.id), m
	}
	log.rows = snapshot.AppendLiteRow(log.rows, change, name)
}

func (lg *liteGroup) noteRemoval(m *liteMember, name string) {
	lg.markChanging(m, m.trusted)
	m.gaveUp = lg.g.s.now()
	lg.note(m, snapshot.LiteRemoved, name)
}

// markChanging has the next snapshot say that a member is changing, and which copy is trusted, unless one says so.
func (lg *liteGroup) markChanging(m *liteMember, trusted uint64) {
	if m.gaveUp > 0 && m.trusted == trusted {
		return
	}
	m.trusted = trusted
	lg.note(m, snapshot.LiteChanging, strconv.FormatUint(trusted, 16))
	lg.markedAt = lg.g.s.saver.version.Load()
	lg.g.s.saver.sweepSoon()
}

// awaitSnapshot waits a moment until a snapshot after a stamp is saved, and a peer that follows this node has it.
func (c *Coordinator) awaitSnapshot(ctx context.Context, after int64) {
	deadline := time.Now().Add(startWait)
	for seen := c.file.Changes().Load(); c.file.Latest().Stamp() <= after; seen++ {
		if c.file.Changes().WaitUntil(ctx, seen+1, deadline) != nil {
			return
		}
	}
	if time.Since(time.UnixMilli(c.askedAt.Load())) < fetchSilence && c.slaveSince.Load() == nil {
		_ = c.copied.WaitUntil(ctx, after+1, deadline) // a slow peer must not stop the members
	}
}

// save adds to a snapshot what has changed in the subscriptions of the members, or all of them.
func (lg *liteGroup) save(out *swept) {
	log := lg.log
	lg.log = liteLog{begun: true}
	if log.begun && !out.isBase {
		if len(log.rows) > 0 {
			out.lite = append(snapshot.AppendLiteRow(out.lite, snapshot.LiteInGroup, lg.g.name), log.rows...)
		}
		return
	}
	out.lite = snapshot.AppendLiteRow(snapshot.AppendLiteRow(out.lite, snapshot.LiteInGroup, lg.g.name), snapshot.LiteAnew, "")
	for id, m := range lg.members.all {
		out.lite = snapshot.AppendLiteRow(out.lite, snapshot.LiteOfMember, id)
		if m.gaveUp > 0 {
			out.lite = snapshot.AppendLiteRow(out.lite, snapshot.LiteChanging, strconv.FormatUint(m.trusted, 16))
		}
		for name := range m.names.all {
			out.lite = snapshot.AppendLiteRow(out.lite, snapshot.LiteAdded, name)
		}
		for name := range m.lost.all {
			out.lite = snapshot.AppendLiteRow(out.lite, snapshot.LiteLost, name)
		}
	}
	if !lg.terms.Exclusive {
		return
	}
	for name, holders := range lg.holders.all { // the ones that wait subscribe once more, in their order
		for _, m := range holders[1:] {
			out.lite = snapshot.AppendLiteRow(snapshot.AppendLiteRow(out.lite, snapshot.LiteOfMember, m.id), snapshot.LiteAdded, name)
		}
	}
}

// liteWave is the least number of lite topics whose end is worth a new base.
const liteWave = 256

// hasLiteWaveEnded reports whether most of many lite topics in flight, or of many subscriptions, have just gone.
// Without a new base, an idle coordinator would keep their records for ever. Only sweep calls it.
func (s *session) hasLiteWaveEnded() (ended bool) {
	for i, count := range [...]int64{s.liteOpen.Load(), s.liteSubscriptions.Load()} {
		if s.litePeaks[i] = max(s.litePeaks[i], count); s.litePeaks[i] >= max(liteWave, 4*count) {
			s.litePeaks[i], ended = count, true
		}
	}
	return ended
}

// hasMissedOtherSite reports whether the other site may have served members since a snapshot. The marks of changing
// members do not reach a site that is cut off, so only a planned switch to the next generation hands all of them over.
func (s *session) hasMissedOtherSite(from *snapshot.Snapshot) bool {
	return s.generationsSince(from) > 0 && s.takeover.crashed
}

func (s *session) generationsSince(from *snapshot.Snapshot) int64 {
	return generation.Of(s.lineage.Last().Epoch) - generation.Of(from.Epoch())
}

// resumeLite gives the members their lite topics back, in the groups whose anchors the session has resumed.
func (s *session) resumeLite(all map[string]snapshot.LiteSets, isExact bool) {
	for name, sets := range all {
		s.withGroup(name, func(g *group) {
			if g.lite != nil {
				g.lite.resume(s.now(), sets, isExact)
			}
		})
	}
}

func (lg *liteGroup) resume(now int64, sets snapshot.LiteSets, isExact bool) {
	lg.anchor.refresh()
	for id, set := range sets {
		m, s := lg.member(id, now), lg.g.s
		isOutdated := s.lacksRemovals || set.IsChanging && s.takeover.crashed
		if !s.lacksRemovals {
			m.isExact, m.trusted = isExact, set.Trusted
		}
		if m.trusted != anyCopy {
			m.gaveUp = now
		}
		for name, row := range set.Names {
			if row == 0 {
				m.lost.put(name, now)
			} else if !isOutdated {
				lg.add(m, name)
			}
		}
	}
	if !lg.terms.Exclusive {
		return
	}
	for name, holders := range lg.holders.all {
		slices.SortFunc(holders, func(a, b *liteMember) int {
			return cmp.Compare(sets[a.id].Names[name], sets[b.id].Names[name])
		})
	}
}
