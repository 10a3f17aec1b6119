package cli

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/tandemctl/internal/operation"
)

// shownLiteGroups bounds the lite groups whose most delayed lite topics the description of a topic shows.
const shownLiteGroups = 3

// topicDescription is what a topic holds in all broker groups, and where its consumer groups stand.
type topicDescription struct {
	Topic    string    `json:"topic"`
	Type     string    `json:"type"`
	At       time.Time `json:"at"`
	Messages int64     `json:"messages"`
	// LiteTopics and LiteExpiry are set for a topic of the type LITE.
	LiteTopics *int64 `json:"liteTopics,omitempty"`
	LiteExpiry string `json:"liteExpiry,omitempty"`
	// Priorities is set for a topic of the type PRIORITY.
	Priorities int32 `json:"priorities,omitempty"`
	// Groups has the largest lag first.
	Groups []topicReader `json:"groups"`
}

// topicReader is a consumer group of a topic.
type topicReader struct {
	Group string         `json:"group"`
	Lag   int64          `json:"lag"`
	Lite  *admin.LiteLag `json:"lite,omitempty"`
}

func (a *app) describeTopicCommand() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "describe TOPIC",
		Short: "Show what a topic holds, and the lag of its consumer groups",
		Long: "Show how many messages a topic holds, and the lag of each consumer group that reads it. For a topic of\n" +
			"the type LITE, the command also counts the lite topics, and shows the most delayed ones of the three\n" +
			"lite groups with the largest lag.",
		Example: "  tandemctl topic describe orders\n  tandemctl topic describe chat -o json",
		Args:    oneName("topic"), ValidArgsFunction: completeNames(a, topicsOf),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withCluster(cmd.Context(), func(c *admin.Cluster) error {
				d, failed := describeTopic(cmd.Context(), c, args[0])
				switch {
				case d == nil:
				case a.json():
					return cmp.Or(printJSON(a.out, d), failed)
				default:
					a.showTopic(d, c.Clustered(), all)
				}
				return failed
			})
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "list all consumer groups, and the most delayed lite topics of each")
	return cmd
}

// describeTopic asks all broker groups. With an error, a description covers the ones that have answered.
func describeTopic(ctx context.Context, c *admin.Cluster, name string) (*topicDescription, error) {
	found, noEntry := c.TopicTable().Get(ctx, name)
	if len(found) == 0 {
		return nil, noEntry
	}
	t := found[0].Value
	d := &topicDescription{Topic: name, Type: rocketmq.TopicType(t.GetAttributes()), Groups: []topicReader{}}
	queues, noQueues := c.Queues(ctx, name)
	for _, q := range queues {
		d.Messages += q.Value.GetMaxQueueOffset() - q.Value.GetMinQueueOffset()
	}
	var noCount error
	switch d.Type {
	case rocketmq.TypeLite:
		d.LiteTopics, d.LiteExpiry = new(int64), operation.LiteExpiryText(t)
		*d.LiteTopics, noCount = c.CountLiteTopics(ctx, name)
	case rocketmq.TypePriority:
		d.Priorities = min(t.GetReadQueues(), t.GetWriteQueues())
	}
	rows, noLag := c.Lag(ctx, "", name)
	rows = slices.DeleteFunc(rows, func(row admin.In[*config.Lag]) bool { return row.Value.GetTopic() != name })
	d.At = time.Now()
	lite := admin.SumLiteLag(rows, d.At)
	for _, sum := range admin.SumLag(rows) { // they are sorted by consumer group
		if n := len(d.Groups); n == 0 || d.Groups[n-1].Group != sum.Value.Group {
			d.Groups = append(d.Groups, topicReader{Group: sum.Value.Group, Lite: lite[sum.Value.Group]})
		}
		d.Groups[len(d.Groups)-1].Lag += sum.Value.Lag
	}
	slices.SortStableFunc(d.Groups, func(a, b topicReader) int { return cmp.Compare(b.Lag, a.Lag) })
	return d, cmp.Or(noEntry, noQueues, noCount, noLag)
}

func (a *app) showTopic(d *topicDescription, brokers, all bool) {
	sayf(a.out, "topic %s: type %s, %s stored", d.Topic, d.Type, human.Plural(int(d.Messages), "message"))
	if d.LiteTopics != nil {
		sayf(a.out, ", %s (expiry: %s)", human.Plural(int(*d.LiteTopics), "lite topic"), d.LiteExpiry)
	}
	if d.Priorities > 0 {
		sayf(a.out, ", priorities from 0 to %d", d.Priorities-1)
	}
	say(a.out)
	if len(d.Groups) == 0 {
		say(a.out, "no consumer group reads it")
	}
	var rows [][]string
	var delayed []topicReader
	for _, g := range d.Groups {
		words := "-"
		if g.Lite != nil {
			words = liteWords(g.Lite)
		}
		if g.Lite != nil && g.Lite.Behind > 0 && (all || len(delayed) < shownLiteGroups) {
			delayed = append(delayed, g)
		}
		rows = append(rows, []string{g.Group, itoa(g.Lag), words})
	}
	a.section([]string{"GROUP", "LAG", "LITE TOPICS"}, rows, map[string]bool{"LITE TOPICS": d.LiteTopics == nil}, all)
	for _, g := range delayed {
		sayf(a.out, "\nthe most delayed lite topics of the group %s:\n", g.Group)
		a.showLiteTopics(g.Lite, d.At, brokers)
	}
}
