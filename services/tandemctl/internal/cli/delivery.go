package cli

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/units"
)

// waitFlags are the flags of put that make a message wait.
type waitFlags struct {
	delay    time.Duration
	at, half string
	level    int
	when     time.Time // of at
}

func (f *waitFlags) register(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.DurationVar(&f.delay, "delay", 0, "deliver the message after this `time`, such as 30s or 2d")
	fs.StringVar(&f.at, "at", "",
		"deliver the message at this `time`, such as 2027-01-31T12:00:00Z; the default zone is UTC")
	fs.IntVar(&f.level, "level", 0,
		"deliver the message after the delay of this `level`; by default, level 1 is 1s and level 18 is 2h")
	fs.StringVar(&f.half, "half", "",
		"send the message in a transaction of this producer `group`; it is delivered after the commit")
}

func (f *waitFlags) parse(cmd *cobra.Command) error {
	given := firstGiven(cmd, "delay", "at", "level", "half")
	last := firstGiven(cmd, "batch", "half", "level", "at", "delay")
	switch {
	case given != "" && given != last:
		return usagef("--%s and --%s exclude each other", given, last)
	case f.delay < 0:
		return usagef("--delay %v is negative", f.delay)
	case f.level < 0:
		return usagef("--level %d is negative", f.level)
	case given == "half" && f.half == "":
		return usagef("--half needs the name of a producer group")
	case given == "at":
		if _, err := units.ParseDuration(f.at); err == nil {
			return usagef("--at takes a date and time; for a time from now write --delay %s", f.at)
		}
		var err error
		if f.when, err = parseTime(f.at, time.Now()); err != nil {
			return usagef("--at %q is not a time: write 2027-01-31T12:00:00Z, or milliseconds since 1970", f.at)
		}
	}
	return nil
}

func (f *waitFlags) apply(m *client.Message) *client.Message {
	switch {
	case f.delay > 0:
		return client.WithDelay(m, f.delay)
	case f.at != "":
		return client.WithDeliveryTime(m, f.when)
	case f.level > 0:
		return client.WithDelayLevel(m, f.level)
	case f.half != "":
		return client.AsHalf(m, f.half)
	}
	return m
}

// handleOf returns what recalls a message or ends its transaction; "" if nothing does.
func handleOf(r *client.Result) string { return cmp.Or(r.GetTransactionId(), r.GetRecallHandle()) }

// row prints the result of a put.
func (t *tally) row(r *client.Result) {
	if t.rows == nil {
		handle := ""
		if r.GetTransactionId() != "" {
			handle = "TRANSACTION"
		} else if r.GetRecallHandle() != "" {
			handle = "RECALL HANDLE"
		}
		t.rows = &stream{
			w: t.a.out, header: []string{"STATUS", "OFFSET", "SIZE", "QUEUE", "QUEUE OFFSET", "SLAVES", "MESSAGE ID", handle},
			widths: []int{19, 12, 7, 5, 12, 6, 32, 0},
		}
	}
	place := itoa(r.GetQueueOffset())
	if r.GetQueueOffset() < 0 && client.Stored(r.GetStatus()) {
		place = "waits"
	}
	t.rows.row(client.StatusName(r.GetStatus()), itoa(r.GetOffset()), itoa(r.GetSize()), itoa(r.GetQueueId()),
		place, itoa(r.GetAckedSlaves()), r.GetMessageId(), handleOf(r))
}

// withProducer calls f with a producer of --addr that reports what it waits for.
func (a *app) withProducer(ctx context.Context, f func(*client.Producer) error) error {
	return a.with(ctx, func(c *client.Client) error {
		var t trouble
		return f(c.Producer(client.ProducerOptions{OnRetry: func(err error, _ time.Duration) { t.tell(a, err) }}))
	})
}

func (a *app) recallCommand() *cobra.Command {
	var topic string
	cmd := &cobra.Command{
		Use:   "recall --topic TOPIC HANDLE",
		Short: "Remove a delayed message before it is delivered",
		Long: "Remove a message that was sent with --delay or --at and still waits. `tandemctl put` prints its\n" +
			"handle. The exit code is 1 if the message is already due. The command can be repeated.",
		Example: "  tandemctl put --topic demo --delay 1h later\n  tandemctl recall --topic demo HANDLE",
		RunE: func(cmd *cobra.Command, args []string) error {
			if topic == "" || len(args) != 1 {
				return usagef("name the topic and one handle: tandemctl recall --topic TOPIC HANDLE")
			}
			return a.withProducer(cmd.Context(), func(p *client.Producer) error {
				id, err := p.Recall(cmd.Context(), topic, args[0])
				if err != nil {
					return err
				}
				return a.result(map[string]string{"messageId": id, "outcome": "recalled"}, "recalled %s", id)
			})
		},
	}
	cmd.Flags().StringVarP(&topic, "topic", "t", "", "topic of the message (required)")
	return cmd
}

func (a *app) transactionCommand() *cobra.Command {
	return a.parent(&cobra.Command{
		Use:   "transaction",
		Short: "Commit a transaction or roll it back",
		Long: "End a transaction by the id that the send of its half message has returned. Repeating the same\n" +
			"outcome succeeds, and the opposite outcome fails with exit code 1. There are two exceptions. A\n" +
			"commit still succeeds if a transaction check has rolled the transaction back, or if the transaction\n" +
			"was given up because its checks were used up.",
		Example: "  tandemctl put --topic demo --half shop paid\n  tandemctl transaction commit --group shop ID",
	}, a.endCommand("commit", "Deliver the message of a transaction", "committed", client.Commit),
		a.endCommand("rollback", "Discard the message of a transaction", "rolled back", client.RollBack))
}

func (a *app) endCommand(name, short, outcome string, d client.Decision) *cobra.Command {
	var group string
	cmd := &cobra.Command{
		Use: name + " --group GROUP ID", Short: short, Example: "  tandemctl transaction " + name + " --group shop ID",
		RunE: func(cmd *cobra.Command, args []string) error {
			if group == "" || len(args) != 1 {
				return usagef("name the producer group and one id: tandemctl transaction %s", cmd.Use)
			}
			return a.withProducer(cmd.Context(), func(p *client.Producer) error {
				if err := p.EndTransaction(cmd.Context(), group, args[0], d); err != nil {
					return err
				}
				return a.result(map[string]string{"transactionId": args[0], "outcome": outcome},
					"%s %s", outcome, args[0])
			})
		},
	}
	cmd.Flags().StringVarP(&group, "group", "g", "", "producer group that has sent the message (required)")
	return cmd
}

// delivery shows what waits in the log, if anything does.
func (p page) delivery(d *storagev1.DeliveryStatus) {
	if d.GetLevelMessages()+d.GetTimedMessages()+d.GetOpenTransactions() > 0 {
		sayf(p.w, "  waiting: %s, %d with a delay level, %s\n", human.Plural(int(d.GetTimedMessages()), "timed message"),
			d.GetLevelMessages(), human.Plural(int(d.GetOpenTransactions()), "open transaction"))
	}
}
