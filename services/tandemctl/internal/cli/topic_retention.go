package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/tandemctl/internal/operation"
)

const retentionFlag = "retention"

const aboutRetention = `--retention says how long the archive keeps the topic's messages, and sets the attribute
reserve.time in hours. Without an archive, a time above fileReservedTime is refused. A time below
fileReservedTime does not remove messages from the nodes' disks any earlier.`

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

// adviseOnRetention says that --attribute has removed a retention in passing.
func (a *app) adviseOnRetention(cmd *cobra.Command, done changedEntry[*config.Topic]) {
	for _, row := range done.rows {
		before := done.before[row.Broker]
		_, kept := row.Value.GetAttributes()[rocketmq.AttributeReserveTime]
		if !kept && !cmd.Flags().Changed(retentionFlag) && operation.Retention(before) > 0 {
			a.advise(fmt.Sprintf("--attribute replaces all attributes, and has removed the retention, so older messages "+
				"may be deleted in a day: `tandemctl topic update %s --retention %s` sets it again",
				before.GetName(), operation.RetentionText(before)))
			return
		}
	}
}
