package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/services/internal/adminapi"
	"github.com/tandemlog/tandem/services/tandemctl/internal/operation"
)

func (a *app) offsetCommand() *cobra.Command {
	return a.configParent(&cobra.Command{
		Use:   "offset",
		Short: "Show the offsets and the lag of consumer groups, and commit or reset offsets",
		Example: "  tandemctl offset lag\n" +
			"  tandemctl offset list --group billing\n" +
			"  tandemctl offset reset --group billing --topic orders --time 2h --dry-run",
	}, a.offsetListCommand(), a.offsetLagCommand(), a.offsetCommitCommand(), a.offsetResetCommand())
}

// offsetFlags say which offsets are meant.
type offsetFlags struct {
	group, topic string
	lite         string
	queue        int32
}

func (a *app) groupAndTopic(cmd *cobra.Command, f *offsetFlags, groupUsage, topicUsage string) {
	cmd.Flags().StringVarP(&f.group, "group", "g", "", groupUsage)
	cmd.Flags().StringVarP(&f.topic, "topic", "t", "", topicUsage)
	for flag, complete := range map[string]cobra.CompletionFunc{"group": completeNames(a, groupsOf), "topic": completeNames(a, topicsOf)} {
		_ = cmd.RegisterFlagCompletionFunc(flag, func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
			return complete(cmd, nil, prefix)
		}) // the flag exists
	}
}

func (a *app) offsetListCommand() *cobra.Command {
	var f offsetFlags
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the offset and the lag of each consumer group in each queue",
		Long: "List the offset and the lag of each consumer group in each queue. A lite group has one row, with the\n" +
			"sums of its lite topics.",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, err := liteQueue(cmd, f.topic, f.lite); err != nil {
				return err
			}
			return a.offsetList(cmd.Context(), &f)
		},
	}
	cmd.Flags().StringVar(&f.lite, liteTopicFlag, "", "only the lite topic of this `name`; --topic names its parent")
	a.groupAndTopic(cmd, &f, "only this consumer group", "only topics with this prefix")
	return a.localFlag(cmd)
}

func (a *app) offsetList(ctx context.Context, f *offsetFlags) error {
	req := &adminv1.ListConsumerOffsetsRequest{Broker: a.broker, Group: f.group, TopicPrefix: f.topic}
	if f.lite != "" {
		req.Topic, req.LiteTopic, req.TopicPrefix = f.topic, f.lite, ""
	}
	return a.withAPI(ctx, func(api *adminAPI) error {
		list := a.clusterListing(api, a.out, "TOPIC", "GROUP", "QUEUE", "OFFSET", "FIRST", "NEXT", "LAG")
		resp, failed := mergedPages(ctx, api, adminv1.NewOffsetServiceClient(api).ListConsumerOffsets, req)
		a.showWarnings(resp.GetWarnings())
		sortByTopic(api, resp.GetOffsets(), func(o *adminv1.ListConsumerOffsetsResponse_Offset) string {
			return o.GetQueue().GetTopic()
		})
		for _, row := range resp.GetOffsets() {
			l := row.GetQueue()
			list.add(row.GetBroker(), l, l.GetTopic(), l.GetGroup(), f.queueCell(l.GetQueueId()), itoa(l.GetOffset()),
				unlessNone(l.GetMinOffset()), unlessNone(l.GetMaxOffset()), unlessNone(l.GetLag()))
		}
		return list.end("no offsets there", failed)
	})
}

// sortByTopic sorts the rows of several broker groups. The rows of one keep the node's order, in which t1 precedes t.
func sortByTopic[E any](api *adminAPI, rows []E, topic func(E) string) {
	if len(api.brokers) > 1 {
		slices.SortStableFunc(rows, func(a, b E) int { return cmp.Compare(topic(a), topic(b)) })
	}
}

// queueCell writes a queue id, or the lite topics that a row stands for.
func (f *offsetFlags) queueCell(id int32) string {
	switch {
	case f.lite != "":
		return f.lite
	case id < 0:
		return "lite"
	}
	return itoa(id)
}

// unlessNone writes -1, which says that it is not known, as a dash.
func unlessNone(n int64) string {
	if n < 0 {
		return "-"
	}
	return itoa(n)
}

func (a *app) offsetLagCommand() *cobra.Command {
	var f offsetFlags
	least := int64(0)
	cmd := &cobra.Command{
		Use:   "lag",
		Short: "Show the lag of each consumer group in each topic",
		Long: "Show how many messages each consumer group has left in the topics in which it has an offset. The lag\n" +
			"counts new messages, unacknowledged messages, and messages that wait for a retry. A queue without an\n" +
			"offset counts in full. For a lite group, QUEUES counts the lite topics that it reads.\n\n" +
			"The column NOTE marks a consumer group that has new messages and no members, or that has new dead\n" +
			"letters. Further notes count the messages in queues that consumers may not read, and the messages\n" +
			"that retention has deleted unread since the last reset.",
		Example: "  tandemctl offset lag --min 1000",
		Args:    noArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.offsetLag(cmd.Context(), &f, least) },
	}
	a.groupAndTopic(cmd, &f, "only this consumer group", "only topics with this prefix")
	cmd.Flags().Int64Var(&least, "min", 0, "show only the rows with a lag of at least this many `messages`")
	return a.localFlag(cmd)
}

func (a *app) offsetLag(ctx context.Context, f *offsetFlags, least int64) error {
	req := &adminv1.ListLagRequest{
		Broker: a.broker, Group: f.group, TopicPrefix: f.topic, View: adminv1.LagView_LAG_VIEW_BROKER,
	}
	return a.withAPI(ctx, func(api *adminAPI) error {
		resp, failed := mergedPages(ctx, api, adminv1.NewOffsetServiceClient(api).ListLag, req)
		a.showWarnings(resp.GetWarnings())
		sortByTopic(api, resp.GetLags(), (*adminv1.Lag).GetTopic)
		var sums []admin.In[admin.LagSum]
		totals := map[[2]string]int64{} // --min is about all broker groups
		for _, row := range resp.GetLags() {
			sums = append(sums, admin.In[admin.LagSum]{Broker: row.GetBroker(), Value: adminapi.LagSumFrom(row)})
			totals[[2]string{row.GetTopic(), row.GetGroup()}] += row.GetLag()
		}
		l := a.clusterListing(api, a.out, "TOPIC", "GROUP", "QUEUES", "LAG", "MOST IN ONE")
		for _, sum := range sums {
			s := sum.Value
			if totals[[2]string{s.Topic, s.Group}] < least {
				continue
			}
			lag, most := itoa(s.Lag), itoa(s.Most)
			if s.Unknown > 0 && s.Unknown == s.Queues {
				lag, most = "-", "-"
			}
			l.add(sum.Broker, s, s.Topic, s.Group, itoa(s.Queues), lag, most)
		}
		if failed == nil {
			a.markGroups(ctx, api, l.listing)
		}
		err := l.end("no offsets there", failed)
		a.unread(api, sums)
		a.warnOfLowLag(resp.GetMissing())
		return err
	})
}

func (f *offsetFlags) check(cmd *cobra.Command) error {
	if f.group == "" || f.topic == "" {
		return usagef("--group and --topic are needed: %s --group GROUP --topic TOPIC", cmd.CommandPath())
	}
	return nil
}

func (a *app) offsetCommitCommand() *cobra.Command {
	var f offsetFlags
	var offset int64
	var durable bool
	cmd := &cobra.Command{
		Use:     "commit --group GROUP --topic TOPIC --queue N --offset N",
		Short:   "Commit a consumer group's offset in one queue, unless the present offset is higher",
		Example: "  tandemctl offset commit --group billing --topic orders --queue 0 --offset 1200",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.check(cmd); err != nil {
				return err
			}
			if !cmd.Flags().Changed("queue") || !cmd.Flags().Changed("offset") || f.queue < 0 || offset < 0 {
				return usagef("--queue and --offset are required, and must not be negative")
			}
			return a.withAPI(cmd.Context(), func(api *adminAPI) error {
				resp, err := adminv1.NewOffsetServiceClient(api).CommitOffset(cmd.Context(), &adminv1.CommitOffsetRequest{
					Broker: a.broker, Group: f.group, Topic: f.topic, QueueId: f.queue, Offset: offset, Durable: durable,
				})
				a.showWarnings(resp.GetWarnings())
				switch held := resp.GetOffset(); {
				case err != nil:
					return wrapUsage(err)
				case a.json():
					return printJSON(a.out, map[string]string{"offset": itoa(held)})
				case held > offset:
					sayf(a.out, "%s@%s, queue %d stays at %d, which is higher\n", f.topic, f.group, f.queue, held)
					a.advise("`tandemctl offset reset` sets it back")
				default:
					sayf(a.out, "%s@%s, queue %d is at %d\n", f.topic, f.group, f.queue, held)
				}
				return nil
			})
		},
	}
	a.groupAndTopic(cmd, &f, "consumer group", "name of the topic")
	cmd.Flags().Int32Var(&f.queue, "queue", 0, "`id` of the queue")
	cmd.Flags().Int64Var(&offset, "offset", 0, "the next queue `offset` to be consumed")
	cmd.Flags().BoolVar(&durable, "durable", false, "wait until the offset is on the master's disk")
	return cmd
}

// resetFlags are the flags of offset reset.
type resetFlags struct {
	offsetFlags
	to, time    string
	yes, dryRun bool
}

func (a *app) offsetResetCommand() *cobra.Command {
	var f resetFlags
	cmd := &cobra.Command{
		Use:   "reset --group GROUP --topic TOPIC (--to PLACE | --time TIME)",
		Short: "Move a consumer group to an earlier or a later position in a topic",
		Long: "Set the offsets of a consumer group in all queues of a topic, or in one queue. The command first\n" +
			"shows what would change, and asks for confirmation. Running consumers jump to the new offsets within\n" +
			"seconds, and offline consumers do so when they reconnect.\n\n" +
			"A lite group is reset in all lite topics of its parent topic, or with --lite-topic in one.",
		Example: "  tandemctl offset reset --group billing --topic orders --to first\n" +
			"  tandemctl offset reset --group billing --topic orders --queue 3 --to 1200 --yes\n" +
			"  tandemctl offset reset --group sessions --topic chat --lite-topic session-7 --to first\n" +
			"  tandemctl offset reset --group billing --topic orders --time 2h --dry-run\n" +
			"  tandemctl offset reset --group billing --topic orders --time 2026-05-01T12:00:00Z",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.offsetReset(cmd, &f) },
	}
	a.groupAndTopic(cmd, &f.offsetFlags, "consumer group", "name of the topic")
	fs := cmd.Flags()
	fs.Int32Var(&f.queue, "queue", -1, "`id` of the queue to reset; -1 resets all queues")
	fs.StringVar(&f.lite, liteTopicFlag, "", "only the lite topic of this `name`; --topic names its parent")
	fs.StringVar(&f.to, "to", "", "`place` to continue at: first (or earliest), next (or latest), or a queue offset")
	fs.StringVar(&f.time, "time", "",
		"continue at the first message stored at or after this `time`: 2h (ago), 2026-05-01T12:00:00Z, "+
			"or milliseconds since 1970")
	yesFlag(cmd, &f.yes)
	fs.BoolVar(&f.dryRun, "dry-run", false, "only show what would change")
	cmd.MarkFlagsMutuallyExclusive("to", "time")
	offer(cmd, "to", "first", "next")
	return cmd
}

// request is what the flags ask for.
func (f *resetFlags) request(now time.Time) (*adminv1.ResetOffsetsRequest, error) {
	req := &adminv1.ResetOffsetsRequest{Group: f.group, Topic: f.topic, LiteTopic: f.lite}
	switch {
	case f.queue < -1:
		return nil, usagef("--queue %d is negative", f.queue)
	case f.queue >= 0 && f.lite != "":
		return nil, usagef("--queue does not go with --%s: leave one of them out", liteTopicFlag)
	case f.queue >= 0:
		req.QueueId = &f.queue
	}
	switch offset, notNumber := strconv.ParseInt(f.to, 10, 64); {
	case f.time != "":
		t, err := parseTime(f.time, now)
		if err != nil {
			return nil, err
		}
		req.To = &adminv1.ResetOffsetsRequest_Time{Time: timestamppb.New(t)}
	case f.to == "first" || f.to == "earliest":
		req.To = &adminv1.ResetOffsetsRequest_Earliest{Earliest: true}
	case f.to == "next" || f.to == "latest":
		req.To = &adminv1.ResetOffsetsRequest_Latest{Latest: true}
	case notNumber == nil && offset >= 0:
		req.To = &adminv1.ResetOffsetsRequest_Offset{Offset: offset}
	default:
		return nil, usagef("--to %q must be first, next or a queue offset; or give --time instead", f.to)
	}
	return req, nil
}

// parseTime reads a time: how long ago, RFC 3339 or what of it is needed, or milliseconds since 1970.
func parseTime(text string, now time.Time) (time.Time, error) {
	if t, ok := operation.ParseTime(text, now); ok {
		return t, nil
	}
	return time.Time{}, usagef("--time %q is not a time: write 2h (ago), 2026-05-01T12:00:00Z, "+
		"or milliseconds since 1970; without a zone it is UTC", text)
}

func (a *app) offsetReset(cmd *cobra.Command, f *resetFlags) error {
	if err := f.check(cmd); err != nil {
		return err
	}
	req, err := f.request(time.Now())
	if err != nil {
		return err
	}
	if _, err := liteQueue(cmd, f.topic, f.lite); err != nil {
		return err
	}
	return a.withTables(cmd.Context(), func(api *adminAPI) error {
		question := fmt.Sprintf("Set the offsets of %s in %s as shown?", f.group, f.topic)
		return a.previewed(f.dryRun, f.yes, question, func(w io.Writer, dry bool) error {
			req.Broker, req.ValidateOnly = a.broker, dry
			resp, failed := adminapi.Achieved(adminv1.NewOffsetServiceClient(api).ResetOffsets(cmd.Context(), req))
			if dry || f.yes { // Otherwise the preview has shown them.
				a.showWarnings(resp.GetWarnings())
			}
			resets := resp.GetResults()
			l := a.clusterListing(api, w, "QUEUE", "FROM", "TO", "CHANGE")
			for _, r := range resets {
				for _, peer := range r.GetUnconfirmedPeers() {
					cmd.PrintErrf("%s lacks this reset: reset again if it becomes master before it has caught up\n", peer)
				}
				f.showReset(l, r.GetBroker(), r.GetOffsets())
			}
			err := l.end("", failed)
			if failed != nil && len(resets) > 0 && dry && !f.dryRun {
				say(a.errOut, "nothing was reset; --yes resets the broker groups that answer")
			}
			return err
		})
	})
}

// showReset lists what a reset does to each queue of a broker group.
func (f *resetFlags) showReset(l clusterListing, broker string, offsets []*config.ResetOffset) {
	for _, o := range offsets {
		change := "-"
		switch d := o.GetNewOffset() - o.GetOldOffset(); {
		case o.GetOldOffset() < 0:
			change = "new"
		case d != 0:
			change = fmt.Sprintf("%+d", d)
		}
		l.add(broker, o, f.queueCell(o.GetQueueId()), unlessNone(o.GetOldOffset()), itoa(o.GetNewOffset()), change)
	}
}
