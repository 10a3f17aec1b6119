package coordinator

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/pkg/rocketmq"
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

// liteChange is the kind of a row in that log. Each row has a text.
type liteChange byte

const (
	liteInGroup  liteChange = iota // the next rows are about this group
	liteAnew                       // the group has no members
	liteOfMember                   // the next rows are about this member
	liteAdded                      // it has subscribed to this lite topic
	liteRemoved                    // it has given up this lite topic
	liteChanging                   // it may give lite topics up that a snapshot still has
	liteQuiet                      // it no longer does
	liteLeft                       // it has gone
	liteLost                       // another member has taken this lite topic from it
)

func appendLiteRow(b []byte, change liteChange, text string) []byte {
	return packed.AppendText(append(b, byte(change)), text)
}

// liteLog is what has changed in a lite group since the last snapshot.
type liteLog struct {
	rows   []byte
	member *liteMember // that the last row is about
	begun  bool        // a snapshot has the group
}

func (lg *liteGroup) note(m *liteMember, change liteChange, name string) {
	lg.g.s.dirty.Store(true)
	log := &lg.log
	if !log.begun {
		return
	}
	if log.member != m {
		log.rows, log.member = appendLiteRow(log.rows, liteOfMember, m.id), m
	}
	log.rows = appendLiteRow(log.rows, change, name)
}

func (lg *liteGroup) noteRemoval(m *liteMember, name string) {
	lg.markChanging(m, m.trusted)
	m.gaveUp = lg.g.s.now()
	lg.note(m, liteRemoved, name)
}

// markChanging has the next snapshot say that a member is changing, and which copy is trusted, unless one says so.
func (lg *liteGroup) markChanging(m *liteMember, trusted uint64) {
	if m.gaveUp > 0 && m.trusted == trusted {
		return
	}
	m.trusted = trusted
	lg.note(m, liteChanging, strconv.FormatUint(trusted, 16))
	lg.markedAt = lg.g.s.version.Load()
	lg.g.s.sweepSoon()
}

// awaitSnapshot waits a moment until a snapshot after a stamp is saved, and a peer that follows this node has it.
func (c *Coordinator) awaitSnapshot(ctx context.Context, after int64) {
	deadline := time.Now().Add(startWait)
	for seen := c.file.changes.Load(); c.file.latest().stamp() <= after; seen++ {
		if c.file.changes.WaitUntil(ctx, seen+1, deadline) != nil {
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
			out.lite = append(appendLiteRow(out.lite, liteInGroup, lg.g.name), log.rows...)
		}
		return
	}
	out.lite = appendLiteRow(appendLiteRow(out.lite, liteInGroup, lg.g.name), liteAnew, "")
	for id, m := range lg.members.all {
		out.lite = appendLiteRow(out.lite, liteOfMember, id)
		if m.gaveUp > 0 {
			out.lite = appendLiteRow(out.lite, liteChanging, strconv.FormatUint(m.trusted, 16))
		}
		for name := range m.names.all {
			out.lite = appendLiteRow(out.lite, liteAdded, name)
		}
		for name := range m.lost.all {
			out.lite = appendLiteRow(out.lite, liteLost, name)
		}
	}
	if !lg.terms.Exclusive {
		return
	}
	for name, holders := range lg.holders.all { // the ones that wait subscribe once more, in their order
		for _, m := range holders[1:] {
			out.lite = appendLiteRow(appendLiteRow(out.lite, liteOfMember, m.id), liteAdded, name)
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

// liteSet is the lite topics of a member in a snapshot.
type liteSet struct {
	names      map[string]int // the number of each one's last liteAdded row; 0 for one that it has lost
	isChanging bool
	trusted    uint64
}

// liteSets has the members of a group, by client id.
type liteSets map[string]*liteSet

// readLite applies the rows that end a record.
func (st *state) readLite(r *packed.Reader) {
	var group, member string
	for r.Left() > 0 && r.Err() == nil {
		change, text := liteChange(r.Uvarint(uint64(liteLost))), r.Text()
		switch sets := st.lite[group]; {
		case change == liteInGroup && strings.HasPrefix(text, reachesPrefix):
			if err := st.reaches.applyRow(text); err != nil {
				r.Fail(err)
			}
		case change == liteInGroup:
			group = text
		case change == liteAnew:
			st.lite[group] = liteSets{}
		case sets == nil:
			r.Failf("the lite topics of the group %.255q change before they begin", group)
		case change == liteOfMember:
			if member = text; sets[member] == nil {
				sets[member] = &liteSet{names: map[string]int{}}
			}
		case sets[member] == nil:
			r.Failf("the lite topics of the group %.255q change without a member", group)
		case change == liteChanging, change == liteQuiet:
			sets[member].isChanging = change == liteChanging
			sets[member].trusted, _ = strconv.ParseUint(text, 16, 64) // an empty text gives anyCopy
		case change == liteLeft:
			delete(sets, member)
		case change == liteRemoved:
			delete(sets[member].names, text)
		case rocketmq.CheckLiteTopic(text) != nil:
			r.Failf("%.255q is not the name of a lite topic", text)
		case change == liteLost:
			sets[member].names[text] = 0
		default:
			st.liteAdded++
			sets[member].names[text] = st.liteAdded
		}
	}
}

// hasMissedOtherSite reports whether the other site may have served members since a snapshot. The marks of changing
// members do not reach a site that is cut off, so only a planned switch to the next generation hands all of them over.
func (s *session) hasMissedOtherSite(from *snapshot) bool {
	return s.generationsSince(from) > 0 && s.crashed
}

func (s *session) generationsSince(from *snapshot) int64 {
	return generation.Of(s.lineage.Last().Epoch) - generation.Of(from.epoch())
}

// resumeLite gives the members their lite topics back, in the groups whose anchors the session has resumed.
func (s *session) resumeLite(all map[string]liteSets, isExact bool) {
	for name, sets := range all {
		s.withGroup(name, func(g *group) {
			if g.lite != nil {
				g.lite.resume(s.now(), sets, isExact)
			}
		})
	}
}

func (lg *liteGroup) resume(now int64, sets liteSets, isExact bool) {
	lg.anchor.refresh()
	for id, set := range sets {
		m, s := lg.member(id, now), lg.g.s
		isOutdated := s.lacksRemovals || set.isChanging && s.crashed
		if !s.lacksRemovals {
			m.isExact, m.trusted = isExact, set.trusted
		}
		if m.trusted != anyCopy {
			m.gaveUp = now
		}
		for name, row := range set.names {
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
			return cmp.Compare(sets[a.id].names[name], sets[b.id].names[name])
		})
	}
}
