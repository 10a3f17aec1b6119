package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/tandemctl/internal/operation"
)

// adviceTime bounds the calls that only serve advice. Their failures are not reported.
const adviceTime = 2 * time.Second

func changesQueues(cmd *cobra.Command) bool {
	return slices.ContainsFunc([]string{"queues", "read-queues", "write-queues"}, cmd.Flags().Changed)
}

// adviseOnTopic advises on a topic as it is now.
func (a *app) adviseOnTopic(cmd *cobra.Command, c *admin.Cluster, changes []admin.In[admin.Change[*config.Topic]]) {
	t := changes[0].Value.After
	a.adviseKept(cmd, "filter-type sys-flag", rocketmq.TopicAttributes())
	if g := t.GetGrace(); g != nil && changesQueues(cmd) {
		a.advise("clients of the proxy that have the old route can still send by it until " +
			g.GetEnd().AsTime().Local().Format(time.TimeOnly))
	}
	if kind := t.GetAttributes()["message.type"]; cmd.Flags().Changed("attribute") && kind != "" && kind != "NORMAL" {
		a.advise("message.type=" + kind + " holds for clients of the proxy; other sends are not refused for it")
	}
	if cmd.Flags().Changed(expiryFlag) && rocketmq.TopicType(t.GetAttributes()) != rocketmq.TypeLite {
		a.advise("--" + expiryFlag + " has no effect, because the topic's type is not LITE")
	}
	if read := t.GetReadQueues(); changesQueues(cmd) && t.GetWriteQueues() > read && t.GetPerm()&operation.PermWrite != 0 {
		a.advise(fmt.Sprintf("the topic has more queues for writers than for readers: a send that names queue %d or a "+
			"higher one is stored and not read. Other messages go to the %s that are read",
			read, human.Plural(int(read), "queue")))
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), adviceTime)
	defer cancel()
	a.adviseOnRetention(cmd, changes)
	a.adviseOnWindow(ctx, cmd, c, changes)
	operation.AdviseOnQueues(ctx, c, changes, a.advise)
	operation.AdviseOnArchive(ctx, c, changes, a.advise)
}
