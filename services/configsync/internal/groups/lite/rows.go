package lite

import (
	"strconv"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/packed"
)

// Snapshots keep the subscriptions as a log of rows. ../snapshot/FORMAT.md has their bytes.

// rowKind is the kind of a row. Each row also has a text. Version 0.9.0 rejects a snapshot with any further kind.
type rowKind byte

const (
	rowGroup    rowKind = iota // The next rows are about this group.
	rowCleared                 // The group has no members.
	rowMember                  // The next rows are about this member.
	rowAdded                   // The member has subscribed to this lite topic.
	rowRemoved                 // The member has given up this lite topic.
	rowChanging                // The member is changing, and trusts the proxy's copy with this id.
	rowQuiet                   // The member is no longer changing.
	rowLeft                    // The member has gone.
	rowLost                    // Another member has taken this lite topic from the member.
)

func appendRow(b []byte, kind rowKind, text string) []byte {
	return packed.AppendText(append(b, byte(kind)), text)
}

// AppendOpaqueRow appends a text that is not about lite topics. It must not be a valid name of a group.
func AppendOpaqueRow(b []byte, text string) []byte { return appendRow(b, rowGroup, text) }

// encodeTrustedCopy begins with a zero, which says that the member's unsubscriptions wait for a snapshot. A snapshot
// of version 0.5.0 lacks that zero.
func encodeTrustedCopy(trusted uint64) string { return "0" + strconv.FormatUint(trusted, 16) }

// changeLog is what has changed in a group since the last snapshot.
type changeLog struct {
	rows              []byte
	lastRowMember     *Member // the member that the last row is about
	isGroupInSnapshot bool    // a snapshot has the group
	count             uint64  // the number of all changes
}

func (l *changeLog) record(m *Member, kind rowKind, text string) {
	if l.count++; !l.isGroupInSnapshot {
		return
	}
	if l.lastRowMember != m {
		l.rows, l.lastRowMember = appendRow(l.rows, rowMember, m.id), m
	}
	l.rows = appendRow(l.rows, kind, text)
}

// ChangeCount returns a number that grows with each change that a snapshot has to keep.
func (g *Group) ChangeCount() uint64 { return g.changeLog.count }

// AppendRows appends the changes since its last call, or the whole group for the base of a snapshot.
func (g *Group) AppendRows(b []byte, isBase bool) []byte {
	rows, needsAll := g.changeLog.rows, isBase || !g.changeLog.isGroupInSnapshot
	g.changeLog.rows, g.changeLog.lastRowMember, g.changeLog.isGroupInSnapshot = nil, nil, true
	switch {
	case needsAll:
		return g.appendAll(b)
	case len(rows) > 0:
		return append(appendRow(b, rowGroup, g.opts.GroupName), rows...)
	}
	return b
}

func (g *Group) appendAll(b []byte) []byte {
	b = appendRow(appendRow(b, rowGroup, g.opts.GroupName), rowCleared, "")
	for id, m := range g.members.All {
		b = appendRow(b, rowMember, id)
		if m.lastRemovalAt > 0 {
			b = appendRow(b, rowChanging, encodeTrustedCopy(m.trustedProxyCopyID))
		}
		for name := range m.topics.All {
			b = appendRow(b, rowAdded, name)
		}
		for name := range m.lostTopics.All {
			b = appendRow(b, rowLost, name)
		}
	}
	if !g.settings.Exclusive {
		return b
	}
	for name, all := range g.subscribers.All { // The waiting members subscribe once more, in their order.
		for _, m := range all[1:] {
			b = appendRow(appendRow(b, rowMember, m.id), rowAdded, name)
		}
	}
	return b
}

// SavedGroups is the subscriptions of all groups in a snapshot. The zero value is empty.
type SavedGroups struct {
	groups           map[string]map[string]*savedMember // by group and client id
	lastSubscribeSeq int                                // counts the rows of the kind rowAdded
}

type savedMember struct {
	subscribeSeqByTopic map[string]int // the number of each lite topic's last rowAdded; 0 for a lost one
	hasRecentRemoval    bool
	removalsWereSaved   bool // its confirmed unsubscriptions have waited for a snapshot
	trustedProxyCopyID  uint64
}

// Read applies all rows that r has left. takeForeign reports whether a text is from AppendOpaqueRow.
func (s *SavedGroups) Read(r *packed.Reader, takeForeign func(text string) bool) {
	if s.groups == nil {
		s.groups = map[string]map[string]*savedMember{}
	}
	var group, id string
	for r.Left() > 0 && r.Err() == nil {
		kind, text := rowKind(r.Uvarint(uint64(rowLost))), r.Text()
		switch members := s.groups[group]; {
		case kind == rowGroup:
			if !takeForeign(text) {
				group = text
			}
		case kind == rowCleared:
			s.groups[group] = map[string]*savedMember{}
		case members == nil:
			r.Failf("the lite topics of the group %.255q change before they begin", group)
		case kind == rowMember:
			if id = text; members[id] == nil {
				members[id] = &savedMember{subscribeSeqByTopic: map[string]int{}}
			}
		case members[id] == nil:
			r.Failf("the lite topics of the group %.255q change without a member", group)
		case kind == rowChanging, kind == rowQuiet:
			members[id].hasRecentRemoval = kind == rowChanging
			members[id].removalsWereSaved = len(text) > 1 && text[0] == '0'
			members[id].trustedProxyCopyID, _ = strconv.ParseUint(text, 16, 64) // An empty text gives anyCopy.
		case kind == rowLeft:
			delete(members, id)
		case kind == rowRemoved:
			delete(members[id].subscribeSeqByTopic, text)
		case rocketmq.CheckLiteTopic(text) != nil:
			r.Failf("%.255q is not the name of a lite topic", text)
		case kind == rowLost:
			members[id].subscribeSeqByTopic[text] = 0
		default:
			s.lastSubscribeSeq++
			members[id].subscribeSeqByTopic[text] = s.lastSubscribeSeq
		}
	}
}
