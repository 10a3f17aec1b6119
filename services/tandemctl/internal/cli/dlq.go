package cli

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/human"
)

func (a *app) dlqCommand() *cobra.Command {
	return a.parent(&cobra.Command{
		Use:   "dlq",
		Short: "List, show, export and resend the dead letters of a consumer group",
		Long: "A message becomes a dead letter when its consumer group has failed on it in all attempts. It stays in the\n" +
			"topic %DLQ%GROUP until retention removes it, also after it was resent.",
		Example: "  tandemctl dlq list\n" +
			"  tandemctl dlq list --group billing\n" +
			"  tandemctl dlq resend --group billing --all",
	}, a.dlqListCommand(), a.dlqShowCommand(), a.dlqExportCommand(), a.dlqResendCommand())
}

// dlqFlags choose dead letters.
type dlqFlags struct {
	timeFlags
	group        string
	ids          []string
	all, waiting bool
}

func (f *dlqFlags) register(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVarP(&f.group, "group", "g", "", "consumer group")
	fs.StringArrayVar(&f.ids, "id", nil, "`id` of a dead letter; repeat the flag, or give the ids as arguments")
	fs.BoolVar(&f.all, "all", false, "select all dead letters of the consumer group")
	f.timeFlags.register(cmd, "dead letters stored")
}

func (f *dlqFlags) registerWaiting(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.waiting, "waiting", false, "leave out the dead letters that were already resent")
}

// query checks the flags. With explicit they must say which dead letters are meant.
func (f *dlqFlags) query(args []string, explicit bool) (q admin.DeadLetterQuery, err error) {
	q = admin.DeadLetterQuery{Group: f.group, Waiting: f.waiting}
	q.IDs = slices.Compact(slices.Sorted(slices.Values(slices.Concat(f.ids, args))))
	switch narrowed := len(q.IDs) > 0 || f.since != "" || f.until != ""; {
	case f.group == "":
		return q, usagef("--group is missing; `tandemctl dlq list` shows the groups that have dead letters")
	case f.all && narrowed:
		return q, usagef("--all does not go with an id, --since or --until")
	case explicit && !f.all && !narrowed:
		return q, usagef("select dead letters with --id, --since, --until or --all")
	}
	q.Since, q.Until, err = f.bounds()
	return q, err
}

func (a *app) dlqListCommand() *cobra.Command {
	var f dlqFlags
	var most int
	var full bool
	cmd := &cobra.Command{
		Use:     "list [--group GROUP]",
		Short:   "List the newest dead letters of a consumer group, or count the dead letters of each group",
		Example: "  tandemctl dlq list\n  tandemctl dlq list --group billing --since 2h --waiting",
		RunE: func(cmd *cobra.Command, args []string) error {
			if firstGiven(cmd, "group", "id", "since", "until", "waiting") == "" && len(args) == 0 {
				return a.dlqCounts(cmd.Context())
			}
			q, err := f.query(args, false)
			if err != nil {
				return err
			}
			if most < 1 {
				return usagef("--max %d is not above 0", most)
			}
			if f.all && !cmd.Flags().Changed("max") {
				most = mostListed
			}
			return a.withDeadLetters(cmd.Context(), func(api deadLetterAPI) error {
				return a.dlqList(cmd.Context(), api, q, most, full)
			})
		},
	}
	f.register(cmd)
	f.registerWaiting(cmd)
	cmd.Flags().IntVar(&most, "max", 32,
		"list at most this many dead letters; with --all, the default is "+itoa(mostListed))
	cmd.Flags().BoolVar(&full, "full", false, "do not shorten bodies")
	return cmd
}

// mostListed bounds what `dlq list --all` keeps in memory.
const mostListed = 10_000

func (a *app) dlqCounts(ctx context.Context) error {
	return a.withDeadLetters(ctx, func(api deadLetterAPI) error {
		counts, failed := api.count(ctx, "")
		l := a.listing(a.out, "GROUP", "WAITING", "RESENT")
		if api.Clustered() {
			l.header = slices.Insert(l.header, 0, "BROKER")
		}
		archived := slices.ContainsFunc(counts, func(n admin.In[admin.DeadLetterCount]) bool { return n.Value.Archived > 0 })
		if archived {
			l.header = append(l.header, "ARCHIVED")
		}
		for _, n := range counts {
			row := []string{n.Broker, n.Value.Group, itoa(n.Value.Waiting), itoa(n.Value.Resent)}
			if archived {
				row = append(row, itoa(n.Value.Archived))
			}
			if !a.json() {
				l.add(nil, row[len(row)-len(l.header):]...)
			} else if err := printIn(a.out, n.Broker, n.Value); err != nil {
				return err
			}
		}
		if failed == nil {
			a.markGroups(ctx, api.adminAPI, l)
		}
		return l.end("no consumer group has dead letters", failed)
	})
}

func (a *app) dlqList(ctx context.Context, api deadLetterAPI, q admin.DeadLetterQuery, most int, full bool) error {
	letters, more, failed := api.newest(ctx, q, most)
	var rows [][]string
	for _, d := range letters {
		if a.json() {
			if err := printJSON(a.out, d.Export()); err != nil {
				return err
			}
			continue
		}
		body, plain := d.Body()
		rows = append(rows, []string{
			d.Broker, cell(d.ID()), cell(d.Origin()), stamp(d.GetStoreTimestamp()), itoa(d.GetReconsumeTimes()),
			yesNo(d.Resent), cell(d.GetMessage().GetTag()), cell(strings.Join(d.GetMessage().GetKeys(), " ")),
			markedBodyCell(body, plain, full),
		})
	}
	if len(rows) > 0 {
		a.tableWithout([]string{
			"BROKER", "MESSAGE ID", "TOPIC", "DEAD SINCE (UTC)", "ATTEMPTS", "RESENT", "TAG", "KEYS", "BODY",
		}, rows, map[string]bool{"BROKER": !api.Clustered()})
	}
	if more {
		say(a.errOut, "there are older dead letters; raise --max, or export all with `tandemctl dlq export`")
	} else if failed == nil {
		a.sayWhatIsLeftOut(ctx, api, q, len(letters) == 0)
	}
	return wrapUsage(failed)
}

// missingDeadLetters is the error for ids that were asked for and not found; nil without any.
func missingDeadLetters(group string, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	shown := make([]string, len(ids))
	for i, id := range ids {
		shown[i] = cell(id)
	}
	return errdefs.Newf(errdefs.NotFound, "NO_DEAD_LETTER", "found no dead letter of the group %s with the id %s",
		group, strings.Join(shown, ", ")).WithRemedy("`tandemctl dlq list --group %s` shows the ids", group)
}

// eachDeadLetter calls f with the chosen ones, and returns how many these were.
func (a *app) eachDeadLetter(
	ctx context.Context, q admin.DeadLetterQuery, f func(admin.DeadLetter) error,
) (n int, _ error) {
	err := a.withDeadLetters(ctx, func(api deadLetterAPI) error {
		missing := slices.Clone(q.IDs)
		err := api.export(ctx, q, func(d admin.DeadLetter) error {
			n, missing = n+1, slices.DeleteFunc(missing, func(id string) bool { return id == d.ID() })
			return f(d)
		})
		if err != nil {
			return wrapUsage(err)
		}
		if len(q.IDs) == 0 || len(missing) > 0 {
			a.sayWhatIsLeftOut(ctx, api, q, n+len(missing) == 0)
		}
		return missingDeadLetters(q.Group, missing)
	})
	return n, err
}

func (a *app) dlqShowCommand() *cobra.Command {
	var f dlqFlags
	var raw bool
	cmd := &cobra.Command{
		Use:   "show --group GROUP ID...",
		Short: "Show dead letters with all their properties and their body",
		Example: "  tandemctl dlq show --group billing 7F000001A3C2E91B04D5000003E80001\n" +
			"  tandemctl dlq show --group billing --id 7F000001A3C2E91B04D5000003E80001 --raw > body.bin",
		RunE: func(cmd *cobra.Command, args []string) error {
			q, err := f.query(args, true)
			if err != nil {
				return err
			}
			if raw && len(q.IDs) != 1 {
				return usagef("--raw writes one body and needs one id; `tandemctl dlq export` writes many")
			}
			shown := 0
			_, err = a.eachDeadLetter(cmd.Context(), q, func(d admin.DeadLetter) (err error) {
				switch body, plain := d.Body(); {
				case raw && shown == 0: // a message that has died twice has the same body
					if !plain {
						say(a.errOut, "warning: the body is too large or damaged, and stays compressed")
					}
					_, err = a.out.Write(body)
				case raw:
				case a.json():
					err = printJSON(a.out, d.Export())
				default:
					a.showDeadLetter(d, shown > 0)
				}
				shown++
				return err
			})
			return err
		},
	}
	f.register(cmd)
	f.registerWaiting(cmd)
	cmd.Flags().BoolVar(&raw, "raw", false, "print only the body, byte for byte")
	return cmd
}

func (a *app) showDeadLetter(d admin.DeadLetter, further bool) {
	if further {
		say(a.out)
	}
	e := d.Export()
	body, plain := d.Body()
	rows := [][]string{
		{"topic", cell(e.Topic)},
		{"broker group", orDash(e.Broker)},
		{"sent (UTC)", stamp(e.Born.UnixMilli()) + " from " + cell(e.BornHost)},
		{"dead since (UTC)", stamp(e.Dead.UnixMilli())},
		{"attempts", itoa(e.Attempts)},
		{"resent", yesNo(e.Resent)},
		{"tag", cell(e.Tag)},
		{"keys", cell(strings.Join(e.Keys, " "))},
	}
	if e.TraceID != "" {
		rows = append(rows, []string{"trace id", e.TraceID})
	}
	for _, name := range slices.Sorted(maps.Keys(e.Properties)) {
		rows = append(rows, []string{"property", cell(name) + " = " + cell(e.Properties[name])})
	}
	rows = append(rows, []string{"body, " + human.Size(int64(len(body))), markedBodyCell(body, plain, true)})
	table(a.out, []string{"message id", cell(e.ID)}, rows)
}
