package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/services/internal/adminapi"
)

// shownRows bounds the members and the queues of a description, unless all are asked for.
const shownRows = 32

func (a *app) describeCommand() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "describe GROUP",
		Short: "Show the members and the lag of a consumer group, and say why it is stuck",
		Long: "Show the members of a consumer group, its lag, and the oldest unfinished message of each queue with lag.\n" +
			"For a lite group, it shows the 20 most delayed lite topics in place of queues.\n" +
			"The last lines say what holds the group up, and what to do. They do not change the exit code.",
		Example: "  tandemctl group describe billing\n  tandemctl group describe billing -o json",
		Args:    oneName("group"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withAPI(cmd.Context(), func(api *adminAPI) error {
				resp, failed := mergedPages(cmd.Context(), api, adminv1.NewOffsetServiceClient(api).DescribeConsumerGroup,
					&adminv1.DescribeConsumerGroupRequest{Broker: a.broker, Group: args[0]})
				defer a.warnOfLowLag(resp.GetMissing())
				d := adminapi.GroupDescriptionFrom(resp)
				switch {
				case errors.Is(failed, admin.ErrNoSuchGroup): // without the advice about entries of the table
					a.tell(failed)
					return errReported
				case resp == nil:
					return wrapUsage(failed)
				case !a.json():
					a.showGroup(d, api.Clustered(), all, failed == nil)
				default:
					if err := printJSON(a.out, struct {
						*admin.GroupDescription
						LagAge float64 `json:"lagAgeSeconds"`
					}{d, d.LagAge().Seconds()}); err != nil {
						return err
					}
				}
				return failed
			})
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "list all members and queues, also the queues without lag")
	return cmd
}

func (a *app) showGroup(d *admin.GroupDescription, brokers, all, complete bool) {
	lag := "no lag"
	if d.Lag > 0 {
		lag = "a lag of " + human.Plural(int(d.Lag), "message") + ", the oldest stored " + human.Ago(d.At, d.Oldest)
	}
	sayf(a.out, "group %s: %s, %s\n", d.Group, human.Plural(d.MemberCount, "member"), lag)
	sayf(a.out, "filtered: %d, dead letters: %d, resent: %d, removed by retention: %d, waiting retries: %d\n",
		d.Filtered, d.DeadLetters, d.Resent, d.Removed, d.WaitingRetries)
	if d.ArchivedDeadLetters > 0 {
		sayf(a.out, "older dead letters that only the archive has: %d\n", d.ArchivedDeadLetters)
	}
	a.showGroupMembers(d, all)
	a.showGroupQueues(d, brokers, all)
	if d.Lite != nil {
		sayf(a.out, "\nlite topics of %s: %s\n", d.Lite.Parent, liteWords(d.Lite))
		a.showLiteTopics(d.Lite, d.At, brokers)
	}
	say(a.out)
	for _, f := range d.Findings {
		if f.Notice {
			say(a.out, wrap("note: ", f.Text, lineWidth(a.out)))
		} else {
			say(a.out, wrap("! ", f.Code+": "+f.Text, lineWidth(a.out)))
		}
		if f.Remedy != "" {
			say(a.out, wrap("  -> ", a.hint(f.Remedy), width(a.out)))
		}
	}
	switch {
	case slices.ContainsFunc(d.Findings, func(f admin.Finding) bool { return !f.Notice }):
	case complete:
		say(a.out, "nothing is known to hold the group up")
	default:
		say(a.out, "nothing is known to hold the group up in the broker groups that have answered")
	}
}

func (a *app) showGroupMembers(d *admin.GroupDescription, all bool) {
	var rows [][]string
	for _, m := range d.Members {
		var topics []string
		for _, s := range m.Subscriptions {
			topics = append(topics, cell(s.Topic)+" ("+cell(s.Filter)+")")
		}
		holds := itoa(m.Holds)
		if m.Protocol == "classic" {
			holds = "-"
		}
		rows = append(rows, []string{
			cell(m.ClientID), orDash(m.Protocol), cell(m.Address), human.Duration(d.At.Sub(m.LastCall)), holds,
			itoa(m.LiteTopics), orDash(strings.Join(topics, ", ")),
		})
	}
	a.section([]string{"MEMBER", "PROTOCOL", "ADDRESS", "SILENT", "HOLDS", "LITE TOPICS", "TOPICS"}, rows,
		map[string]bool{"LITE TOPICS": d.Lite == nil}, all)
}

func (a *app) showGroupQueues(d *admin.GroupDescription, brokers, all bool) {
	queues := slices.DeleteFunc(slices.Clone(d.Queues), func(q admin.GroupQueue) bool { return q.Oldest == nil && !all })
	if !all && len(queues) > shownRows {
		slices.SortStableFunc(queues, func(a, b admin.GroupQueue) int { return a.Oldest.Stored.Compare(b.Oldest.Stored) })
	}
	var rows [][]string
	for _, q := range queues {
		row := []string{q.Broker, q.Topic, itoa(q.QueueID), itoa(q.Lag), "-", "-", "-", "-", "-", "-"}
		if u := q.Oldest; u != nil {
			row = append(row[:4], "-", cell(u.ID), string(u.State), attemptsCell(u.Progress), cell(u.Holder),
				orDash(u.NextDelivery(d.At)))
			if !u.Stored.IsZero() {
				row[4] = human.Duration(d.At.Sub(u.Stored))
			}
		}
		rows = append(rows, row)
	}
	a.section([]string{
		"BROKER", "TOPIC", "QUEUE", "LAG", "AGE", "OLDEST MESSAGE", "STATE", "ATTEMPTS", "HOLDER", "NEXT DELIVERY",
	}, rows, map[string]bool{"BROKER": !brokers}, all)
}

// liteWords sums up the lite topics that a group reads.
func liteWords(l *admin.LiteLag) string {
	return fmt.Sprintf("%d read, %d with lag, %d without a subscriber or an offset", l.Topics, l.Behind, l.Unsubscribed)
}

// showLiteTopics writes the most delayed lite topics of a group, as they were at a time.
func (a *app) showLiteTopics(l *admin.LiteLag, at time.Time, brokers bool) {
	var rows [][]string
	identified := false
	for _, q := range l.MostDelayed {
		u, age := q.Oldest, "-"
		if !u.Stored.IsZero() {
			age = human.Duration(max(at.Sub(u.Stored), 0))
		}
		identified = identified || u.ID != ""
		rows = append(rows, []string{
			q.Broker, cell(q.LiteTopic), itoa(q.Lag), age, itoa(q.Subscribers), cell(u.ID), string(u.State),
			attemptsCell(u.Progress), cell(u.Holder), orDash(u.NextDelivery(at)),
		})
	}
	a.section([]string{
		"BROKER", "LITE TOPIC", "LAG", "AGE", "SUBSCRIBERS", "OLDEST MESSAGE", "STATE", "ATTEMPTS", "HOLDER",
		"NEXT DELIVERY",
	}, rows, map[string]bool{"BROKER": !brokers, "OLDEST MESSAGE": !identified}, true)
	if more := l.Behind - int64(len(rows)); more > 0 {
		sayf(a.out, "and %d more that are less delayed; `tandemctl offset list --topic %s --lite-topic NAME` shows one\n",
			more, l.Parent)
	}
}

// section writes a table of a description, if it has rows.
func (a *app) section(header []string, rows [][]string, without map[string]bool, all bool) {
	shown := len(rows)
	if shown == 0 {
		return
	}
	say(a.out)
	if !all {
		shown = min(shown, shownRows)
	}
	a.tableWithout(header, rows[:shown], without)
	if shown < len(rows) {
		sayf(a.out, "and %d more; --all lists them\n", len(rows)-shown)
	}
}
