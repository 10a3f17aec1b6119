package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/admin"
)

func (a *app) queuesCommand() *cobra.Command {
	var topic string
	var wide bool
	cmd := &cobra.Command{
		Use:     "queues",
		Short:   "List queues with their first and next queue offset",
		Example: "  tandemctl queues\n  tandemctl queues --topic demo -o json",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("wide") {
				wide = !isTerminal(a.out)
			}
			return a.queues(cmd.Context(), topic, wide)
		},
	}
	cmd.Flags().StringVarP(&topic, "topic", "t", "", "only this topic")
	cmd.Flags().BoolVar(&wide, "wide", false, "do not shorten topics; without a terminal they never are")
	return cmd
}

// topicWidth is the width of the topics' column.
const topicWidth = 40

// queueJSON is a queue without the fields that only lite topics have.
type queueJSON struct {
	Topic string `json:"topic"`
	ID    int32  `json:"queueId"`
	First int64  `json:"minQueueOffset,string"`
	Next  int64  `json:"maxQueueOffset,string"`
}

func (a *app) queues(ctx context.Context, topic string, wide bool) error {
	return a.withCluster(ctx, func(c *admin.Cluster) error {
		rows, failed := c.Queues(ctx, topic)
		l := a.clusterListing(c, a.out, "TOPIC", "QUEUE", "FIRST", "NEXT", "MESSAGES")
		for _, row := range rows {
			q := row.Value
			name := q.GetTopic()
			if !wide {
				name = middle(name, topicWidth)
			}
			first, next := q.GetMinQueueOffset(), q.GetMaxQueueOffset()
			shown := queueJSON{q.GetTopic(), q.GetQueueId(), first, next}
			l.add(row.Broker, shown, name, itoa(q.GetQueueId()), itoa(first), itoa(next), itoa(next-first))
		}
		return l.end(a.hint("no queues yet; `tandemctl put --topic demo hello` makes one"), failed)
	})
}
