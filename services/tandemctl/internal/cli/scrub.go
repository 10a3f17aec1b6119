package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/human"
)

// scrubFlags are the flags of scrub.
type scrubFlags struct {
	from, to, rate int64
	progress       bool
}

func (a *app) scrubCommand() *cobra.Command {
	var f scrubFlags
	cmd := &cobra.Command{
		Use:   "scrub NODE",
		Short: "Look for damaged records and queue entries in a running node",
		Long: "Read the commit log of a running node, and check every record, its checksums and its queue entry.\n" +
			"The command reports each damage as soon as it finds it, and continues. The exit code is 1 if it has\n" +
			"found any damage. It changes nothing.\n\n" +
			"Data that the node has in memory is not read from its disk again. `storage check DIR` makes the same\n" +
			"checks on a stopped node.",
		Example: "  tandemctl scrub 10.0.0.2:10911\n" +
			"  tandemctl scrub 10.0.0.2:10911 --rate 268435456 -o json",
		Args: oneNode,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.node(cmd.Context(), args[0], func(_ *client.Client, n *client.Admin) error {
				return a.scrub(cmd.Context(), &f, n)
			})
		},
	}
	fs := cmd.Flags()
	fs.Int64Var(&f.from, "from", 0,
		"start with the log file that contains this `offset`; 0 starts at the beginning of the log")
	fs.Int64Var(&f.to, "to", 0, "`offset` to stop at; 0 means the current end of the log")
	fs.Int64Var(&f.rate, "rate", 0, "check at most this many `bytes` of the log per second; 0 means 64 MiB")
	fs.BoolVar(&f.progress, "progress", false, "show progress even without a terminal")
	return cmd
}

func (f *scrubFlags) check() error {
	if f.from < 0 || f.to < 0 || f.to != 0 && f.to <= f.from {
		return usagef("--from %d and --to %d are not a valid range of offsets", f.from, f.to)
	}
	if f.rate < 0 {
		return usagef("--rate %d is negative", f.rate)
	}
	return nil
}

func (a *app) scrub(ctx context.Context, f *scrubFlags, n *client.Admin) error {
	if err := f.check(); err != nil {
		return err
	}
	p := a.progress(f.progress)
	var sum *storagev1.ScrubSummary
	req := &storagev1.ScrubRequest{FromOffset: f.from, ToOffset: f.to, BytesPerSecond: f.rate}
	err := n.Scrub(ctx, req, func(r *storagev1.ScrubResponse) error {
		if r.GetProgress() != nil {
			p.scrub(r.GetProgress())
			return nil
		}
		p.clear()
		if sum = r.GetSummary(); sum != nil || r.GetDamage() == nil {
			return nil
		}
		return a.printDamage(r.GetDamage())
	})
	p.clear()
	if err != nil {
		return err
	}
	what := "SOUND"
	if sum.GetDamages() > 0 {
		what = "DAMAGED"
	}
	err = a.result(sum, "%s: %s from %d to %d: %s, %s compared, %s (%s)", what,
		human.Size(sum.GetToOffset()-sum.GetFromOffset()), sum.GetFromOffset(), sum.GetToOffset(),
		human.Plural(int(sum.GetRecords()), "record"), human.Plural(int(sum.GetUnits()), "unit"),
		human.Plural(int(sum.GetDamages()), "damage"), human.Duration(sum.GetTook().AsDuration()))
	if err != nil || sum.GetDamages() == 0 {
		return err
	}
	a.advise(fmt.Sprintf("`tandemctl repair %s --from PEER` takes the bytes of another node", n.Address()))
	return errReported
}

func (a *app) printDamage(d *storagev1.Damage) error {
	place := fmt.Sprintf("record at %d to %d", d.GetOffset(), d.GetEndOffset())
	if d.GetKind() != storagev1.DamageKind_DAMAGE_KIND_RECORD {
		place = fmt.Sprintf("%s/%d unit %d, record at %d", d.GetTopic(), d.GetQueueId(), d.GetQueueOffset(), d.GetOffset())
	}
	detail := strings.TrimPrefix(d.GetDetail(), fmt.Sprintf("record at %d: ", d.GetOffset()))
	return a.result(d, "damage  %s: %s", place, detail)
}

// progress returns a line of progress on stderr. It is drawn on a terminal, or always.
func (a *app) progress(always bool) *progress {
	return &progress{w: a.errOut, on: always || isTerminal(a.errOut)}
}

// scrub shows how far a scrub is.
func (p *progress) scrub(s *storagev1.ScrubProgress) {
	if p.began.IsZero() {
		p.start(s.GetOffset(), s.GetToOffset())
	}
	p.at(s.GetOffset())
}
