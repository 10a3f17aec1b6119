package snapshot

import (
	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/groupmeta"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// readLite applies the rows that end a record.
func (st *State) readLite(r *packed.Reader) {
	st.Lite.Read(r, func(text string) bool {
		isForeign := groupmeta.IsRangesText(text)
		if isForeign {
			if err := st.Meta.Delivered.ReadText(text); err != nil {
				r.Fail(err)
			}
		}
		return isForeign
	})
}

// checkTopic checks the topic of a subscription. A lite group saves its callers under the name of a light queue whose
// lite topic is empty.
func checkTopic(topic string) error {
	if parent, name, isLite := lite.Split(topic); isLite && name == "" {
		return entry.ValidateTopicName(parent)
	}
	return entry.ValidateConsumedTopic(topic)
}
