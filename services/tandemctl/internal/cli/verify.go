package cli

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/human"
)

// verifyFlags are the flags of verify.
type verifyFlags struct {
	diagnosis.CompareOptions

	progress bool
}

func (a *app) verifyCommand() *cobra.Command {
	var f verifyFlags
	cmd := &cobra.Command{
		Use:   "verify A B",
		Short: "Check that two nodes have the same commit log, or find the first byte that differs",
		Long: "Compare the commit logs of two nodes by checksums, and find the first byte that differs. The exit\n" +
			"code is 1 if the logs differ or one of them stays shorter.\n\n" +
			"The logs may grow meanwhile. The command compares up to the end that the longer log had at the\n" +
			"start, and gives the other log the time of --wait to get there. --until min compares only what both\n" +
			"logs have now, and --until N compares up to an offset.",
		Example: "  tandemctl verify 10.0.0.1:10911 10.0.0.2:10911\n" +
			"  tandemctl verify --until min -o json 10.0.0.1:10911 10.0.0.2:10911",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 2 {
				return usagef("verify takes two addresses: tandemctl verify 10.0.0.1:10911 10.0.0.2:10911")
			}
			if args[0] == args[1] {
				return usagef("%s is given twice: name two nodes, or look for damage in one with `tandemctl scrub %s`",
					args[0], args[0])
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.namedNodeError(cmd.Context(), args[0], a.verify(cmd.Context(), &f, args[0], args[1]))
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&f.Until, "until", "end",
		"where to stop: end (of the longer log), min (the end of the shorter log), or an `offset`")
	fs.Int64Var(&f.From, "from", -1, "`offset` to start at; -1 means the first offset that both logs have")
	fs.DurationVar(&f.Wait, "wait", 5*time.Second, "`time` to wait for the shorter log to catch up")
	fs.Int64Var(&f.Stretch, "stretch", 1<<20, "number of `bytes` that one checksum covers, 4096 to 67108864")
	fs.BoolVar(&f.progress, "progress", false, "show progress even without a terminal")
	return cmd
}

func (f *verifyFlags) check() error {
	if f.Stretch < diagnosis.MinStretch || f.Stretch > 64<<20 {
		return usagef("--stretch %d is not within 4096 and 67108864", f.Stretch)
	}
	if f.Until == "end" || f.Until == "min" {
		return nil
	}
	if n, err := strconv.ParseInt(f.Until, 10, 64); err != nil || n < 0 {
		return usagef("--until %q must be end, min or an offset", f.Until)
	}
	return nil
}

func (a *app) verify(ctx context.Context, f *verifyFlags, addrA, addrB string) error {
	if err := f.check(); err != nil {
		return err
	}
	c, err := a.dial(ctx, addrA, addrB)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // nothing is lost by a failed goodbye
	la, err := c.Admin(addrA)
	if err != nil {
		return err
	}
	lb, err := c.Admin(addrB)
	if err != nil {
		return err
	}
	p := a.progress(f.progress)
	f.Waiting = func(missing int64) { p.say("waiting for the shorter log, %s missing", human.Size(missing)) }
	f.Started, f.Reached = p.start, p.at
	r, err := diagnosis.Compare(ctx, la, lb, f.CompareOptions)
	p.clear()
	if err != nil {
		return err
	}
	if err := a.printVerdict(r); err != nil {
		return err
	}
	if !r.Equal {
		return errReported
	}
	return nil
}

func (a *app) printVerdict(r *diagnosis.Comparison) error {
	if a.json() {
		return printJSON(a.out, r)
	}
	table(a.out, []string{"NODE", "FIRST", "READABLE", "WRITTEN"}, [][]string{
		{r.A.Address, itoa(r.A.First), itoa(r.A.Readable), itoa(r.A.Written)},
		{r.B.Address, itoa(r.B.First), itoa(r.B.Readable), itoa(r.B.Written)},
	})
	say(a.out)
	for _, n := range r.Notes {
		sayf(a.out, "note: %s\n", n)
	}
	size := human.Size(r.To - r.From)
	switch {
	case r.Equal:
		sayf(a.out, "SAME: %s from %d to %d are equal byte for byte (%s)\n", size, r.From, r.To, human.Duration(r.Took))
	case r.Diff.Why == diagnosis.WhyShorter:
		sayf(a.out, "DIFFERENT: equal from %d to %d, where one log ends and the other goes on\n", r.From, r.Diff.Offset)
		a.advise("if replication is under way, wait or raise --wait; --until min compares only what both have; `tandemctl status` shows why a slave lags")
	default:
		sayf(a.out, "DIFFERENT: the first byte that differs is at offset %d\n  A %s\n  B %s\n", r.Diff.Offset, r.Diff.A, r.Diff.B)
		a.advise(fmt.Sprintf("`tandemctl range --addr NODE --from %d --to %d | xxd` shows more of each", max(r.From, r.Diff.Offset-64), r.Diff.Offset+64))
		a.advise(fmt.Sprintf("`tandemctl scrub NODE` shows whether a node is damaged, and "+
			"`tandemctl repair NODE --from PEER` repairs it. If neither is damaged, decide which node is right, and "+
			"copy its bytes with `tandemctl repair NODE --from RIGHT --range %d-%d`", r.Diff.Offset, r.Diff.Offset+1))
	}
	return nil
}
