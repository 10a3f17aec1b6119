package coordinator

import (
	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// Snapshots keep the lite topics of members as a log of changes. A proxy that crashes with its coordinator cannot
// repeat them, and clients do so only every 30 s.

// liteChange is the kind of a row in that log. Each row has a text.
type liteChange byte

const (
	liteInGroup  liteChange = iota // the next rows are about this group
	liteAnew                       // the group has no members
	liteOfMember                   // the next rows are about this member
	liteAdded                      // it has subscribed to this lite topic
	liteRemoved                    // it has given up this lite topic
	liteLeft                       // it has gone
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
		for name := range m.names.all {
			out.lite = appendLiteRow(out.lite, liteAdded, name)
		}
	}
}

// liteSets are the lite topics of a group's members, by member.
type liteSets map[string]map[string]bool

// readLite applies the rows that end a record.
func (st *state) readLite(r *packed.Reader) {
	var group, member string
	for r.Left() > 0 && r.Err() == nil {
		change, text := liteChange(r.Uvarint(uint64(liteLeft))), r.Text()
		switch sets := st.lite[group]; {
		case change == liteInGroup:
			group = text
		case change == liteAnew:
			st.lite[group] = liteSets{}
		case sets == nil:
			r.Failf("the lite topics of the group %.255q change before they begin", group)
		case change == liteOfMember:
			member = text
		case change == liteLeft:
			delete(sets, member)
		case change == liteRemoved:
			delete(sets[member], text)
		case rocketmq.CheckLiteTopic(text) != nil:
			r.Failf("%.255q is not the name of a lite topic", text)
		case sets[member] == nil:
			sets[member] = map[string]bool{text: true}
		default:
			sets[member][text] = true
		}
	}
}

// resumeLite gives the members their lite topics back, in the groups whose anchors the session has resumed.
func (s *session) resumeLite(all map[string]liteSets) {
	for name, sets := range all {
		g := s.find(name)
		if g == nil {
			continue
		}
		if g.lite != nil {
			g.lite.resume(s.now(), sets)
		}
		g.mu.Unlock()
	}
}

func (lg *liteGroup) resume(now int64, sets liteSets) {
	lg.anchor.refresh()
	for id, names := range sets {
		m := lg.member(id, now)
		for name := range names {
			lg.add(m, name)
		}
	}
}
