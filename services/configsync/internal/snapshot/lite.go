package snapshot

import (
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// LiteChange is the kind of a row about the members of a lite group. Each row has a text.
type LiteChange byte

// The kinds of rows.
const (
	LiteInGroup  LiteChange = iota // the next rows are about this group
	LiteAnew                       // the group has no members
	LiteOfMember                   // the next rows are about this member
	LiteAdded                      // the member has subscribed to this lite topic
	LiteRemoved                    // the member has given up this lite topic
	LiteChanging                   // the member may give lite topics up that a snapshot still has
	LiteQuiet                      // the member is no longer changing
	LiteLeft                       // the member has gone
	LiteLost                       // another member has taken this lite topic from the member
)

// AppendLiteRow appends a row to a record.
func AppendLiteRow(b []byte, change LiteChange, text string) []byte {
	return packed.AppendText(append(b, byte(change)), text)
}

// LiteSet is the lite topics of a member.
type LiteSet struct {
	Names      map[string]int // the number of each lite topic's last LiteAdded row; 0: the member has lost it
	IsChanging bool
	Trusted    uint64
}

// LiteSets has the members of a group, by client id.
type LiteSets map[string]*LiteSet

// readLite applies the rows that end a record.
func (st *State) readLite(r *packed.Reader) {
	var group, member string
	for r.Left() > 0 && r.Err() == nil {
		change, text := LiteChange(r.Uvarint(uint64(LiteLost))), r.Text()
		switch sets := st.Lite[group]; {
		case change == LiteInGroup && strings.HasPrefix(text, reachesPrefix):
			if err := st.Notes.Reaches.ReadText(text[len(reachesPrefix):]); err != nil {
				r.Fail(err)
			}
		case change == LiteInGroup:
			group = text
		case change == LiteAnew:
			st.Lite[group] = LiteSets{}
		case sets == nil:
			r.Failf("the lite topics of the group %.255q change before they begin", group)
		case change == LiteOfMember:
			if member = text; sets[member] == nil {
				sets[member] = &LiteSet{Names: map[string]int{}}
			}
		case sets[member] == nil:
			r.Failf("the lite topics of the group %.255q change without a member", group)
		case change == LiteChanging, change == LiteQuiet:
			sets[member].IsChanging = change == LiteChanging
			sets[member].Trusted, _ = strconv.ParseUint(text, 16, 64) // An empty text gives 0, which trusts any copy.
		case change == LiteLeft:
			delete(sets, member)
		case change == LiteRemoved:
			delete(sets[member].Names, text)
		case rocketmq.CheckLiteTopic(text) != nil:
			r.Failf("%.255q is not the name of a lite topic", text)
		case change == LiteLost:
			sets[member].Names[text] = 0
		default:
			st.liteAdded++
			sets[member].Names[text] = st.liteAdded
		}
	}
}

// checkStored checks the topic of a subscription. A lite group saves its callers under the name of a light queue whose
// lite topic is empty.
func checkStored(topic string) error {
	rest, isLite := strings.CutPrefix(topic, rocketmq.LiteQueuePrefix)
	if parent, name, found := strings.Cut(rest, "$"); isLite && found && name == "" {
		return entry.ValidateTopicName(parent)
	}
	return entry.ValidateConsumedTopic(topic)
}
