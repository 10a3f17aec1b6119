package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/tandemctl/internal/operation"
)

const retentionFlag = "retention"

const aboutRetention = `--retention says how long the archive keeps the topic's messages, and sets the attribute
reserve.time in hours. Without an archive, a time above fileReservedTime is refused. A shorter one
removes no message from the nodes' disks.`

// addRetention adds the attribute that --retention stands for.
func (f *topicFlags) addRetention(all map[string]string) error {
	hours, err := operation.ParseRetention(retentionFlag, f.retention)
	if err != nil {
		return flagError(err)
	}
	return setAttribute(all, retentionFlag, hours)
}

// topicAttributes writes a topic's attributes, and its retention as --retention takes it.
func topicAttributes(t *config.Topic) string {
	if operation.Retention(t) == 0 {
		return attributeText(t.GetAttributes())
	}
	return fmt.Sprintf("%s (retention %s)", attributeText(t.GetAttributes()), operation.RetentionText(t))
}

// adviseOnRetention says that a retention was removed in passing, and what a new one does not cover.
func (a *app) adviseOnRetention(cmd *cobra.Command, changes []admin.In[admin.Change[*config.Topic]]) {
	t, given := changes[0].Value.After, cmd.Flags().Changed(retentionFlag)
	if given && operation.Retention(t) > 0 && rocketmq.TopicType(t.GetAttributes()) == rocketmq.TypeLite {
		a.advise("lite topics are not read from the archive, so their consumers get only what the nodes' disks have")
	}
	for _, change := range changes {
		before := change.Value.Before
		_, kept := change.Value.After.GetAttributes()[rocketmq.AttributeReserveTime]
		if !kept && !given && operation.Retention(before) > 0 {
			a.advise(fmt.Sprintf("--attribute replaces all attributes, and has removed the retention, so older messages "+
				"may be deleted in a day: `tandemctl topic update %s --retention %s` sets it again",
				t.GetName(), operation.RetentionText(before)))
			return
		}
	}
}
