package cli

import (
	"context"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/human"
)

// repairFlags are the flags of repair.
type repairFlags struct {
	source, span string
	rate         int64
	dryRun       bool
	progress     bool
}

func (a *app) repairCommand() *cobra.Command {
	var f repairFlags
	cmd := &cobra.Command{
		Use:   "repair NODE --from PEER",
		Short: "Replace a node's damaged records with intact copies from another node",
		Long: "Find the damaged records of NODE, as `tandemctl scrub` does, and replace them with checked copies\n" +
			"from PEER. The replaced bytes are kept in the folder repair/ of the node's data directory. Damaged\n" +
			"queue entries are rebuilt from the node's own commit log. A range stays unchanged if PEER has a\n" +
			"different history there, or is damaged there too. The exit code is then 1.\n\n" +
			"With --range, the command does not search for damage. It replaces the records in that range with\n" +
			"PEER's records, even if both look intact. Use this for a difference that `tandemctl verify` shows\n" +
			"and scrub does not, when you know which node is right.",
		Example: "  tandemctl repair 10.0.0.2:10911 --from 10.0.0.1:10911 --dry-run\n" +
			"  tandemctl repair 10.0.0.2:10911 --from 10.0.0.1:10911 --range 4096-8192",
		Args: oneNode,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.node(cmd.Context(), args[0], func(_ *client.Client, n *client.Admin) error {
				return a.repair(cmd.Context(), &f, n)
			})
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&f.source, "from", "", "gRPC `address` of the node to copy from, which NODE must be able to reach")
	fs.StringVar(&f.span, "range", "",
		"replace this range of offsets, written as `first-end`; it is widened to whole records")
	fs.BoolVar(&f.dryRun, "dry-run", false, "fetch and check the copies, but change nothing")
	fs.Int64Var(&f.rate, "rate", 0, "check at most this many `bytes` of the log per second; 0 means 64 MiB")
	fs.BoolVar(&f.progress, "progress", false, "show progress even without a terminal")
	return cmd
}

// offsets returns what --range names; zeros without it.
func (f *repairFlags) offsets() (from, to int64, err error) {
	if f.source == "" {
		return 0, 0, usagef("--from is missing: name the node that has the intact data")
	}
	if f.rate < 0 {
		return 0, 0, usagef("--rate %d is negative", f.rate)
	}
	if f.span == "" {
		return 0, 0, nil
	}
	first, end, ok := strings.Cut(f.span, "-")
	from, err1 := strconv.ParseInt(first, 10, 64)
	to, err2 := strconv.ParseInt(end, 10, 64)
	if !ok || err1 != nil || err2 != nil || from >= to {
		return 0, 0, usagef("--range %q is not first-end, such as 4096-8192", f.span)
	}
	return from, to, nil
}

func (a *app) repair(ctx context.Context, f *repairFlags, n *client.Admin) error {
	from, to, err := f.offsets()
	if err != nil {
		return err
	}
	if f.source == n.Address() {
		return usagef("--from %s is the node to be repaired: name another one", f.source)
	}
	p := a.progress(f.progress)
	var sum *storagev1.RepairSummary
	req := &storagev1.RepairRequest{Source: f.source, FromOffset: from, ToOffset: to, DryRun: f.dryRun, BytesPerSecond: f.rate}
	err = n.Repair(ctx, req, func(r *storagev1.RepairResponse) error {
		if r.GetProgress() != nil {
			p.scrub(r.GetProgress())
			return nil
		}
		p.clear()
		if r.GetRange() != nil {
			return a.printRepaired(r.GetRange(), f.dryRun)
		}
		if sum = r.GetSummary(); sum != nil || r.GetDamage() == nil {
			return nil
		}
		return a.printDamage(r.GetDamage())
	})
	p.clear()
	if e := errdefs.As(err); e != nil && e.Reason == client.ErrUnreachable.Reason && e.Meta["address"] != n.Address() {
		return errdefs.Newf(e.Class, "SOURCE_UNREACHABLE", "%s cannot reach --from %s: %s", n.Address(), f.source, whyUnreached(e)).
			WithRemedy("start the node that --from names, or name another one")
	}
	if err != nil {
		return err
	}
	if err := a.printRepair(sum, f.dryRun); err != nil {
		return err
	}
	if sum.GetLeft() > 0 {
		return errReported
	}
	return nil
}

func (a *app) printRepaired(r *storagev1.RepairedRange, dryRun bool) error {
	if a.json() {
		return printJSON(a.out, r)
	}
	what, end := "repaired", ""
	if dryRun {
		what = "would repair"
	}
	if r.GetReason() != "" {
		what, end = "left", ": "+r.GetReason()
	} else if len(r.GetKept()) > 0 {
		end = "; the old bytes are in repair/" + strings.Join(r.GetKept(), ", repair/")
	}
	sayf(a.out, "%s  %d to %d: %s changed, %s%s\n", what, r.GetFromOffset(), r.GetToOffset(), human.Plural(int(r.GetChangedBytes()), "byte"),
		human.Plural(int(r.GetUnits()), "unit"), end)
	if r.GetRemedy() != "" {
		a.advise(r.GetRemedy())
	}
	return nil
}

func (a *app) printRepair(sum *storagev1.RepairSummary, dryRun bool) error {
	if sum.GetRepaired() == 0 && sum.GetLeft() == 0 {
		return a.result(sum, "SOUND: nothing is damaged")
	}
	what := "DONE"
	switch {
	case sum.GetLeft() > 0:
		what = "NOT ALL"
	case dryRun:
		what = "POSSIBLE"
	}
	return a.result(sum, "%s: %d repaired, %d left; %s changed, %s", what, sum.GetRepaired(), sum.GetLeft(),
		human.Plural(int(sum.GetChangedBytes()), "byte"), human.Plural(int(sum.GetUnits()), "unit"))
}
