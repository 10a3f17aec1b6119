package cli

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client"
)

// rangeFlags are the flags of range.
type rangeFlags struct {
	from, to int64
	file     string
	force    bool
}

func (a *app) rangeCommand() *cobra.Command {
	var f rangeFlags
	cmd := &cobra.Command{
		Use:   "range --from OFFSET [--to OFFSET]",
		Short: "Copy raw bytes of the log to stdout or a file",
		Example: "  tandemctl range --from 0 --to 4096 | xxd\n" +
			"  tandemctl range --from 0 --file commitlog.bin",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.copyRange(cmd.Context(), &f) },
	}
	cmd.Flags().Int64Var(&f.from, "from", 0, "`offset` of the first byte to copy")
	cmd.Flags().Int64Var(&f.to, "to", 0, "stop before this `offset`; 0 copies up to the end of the log")
	cmd.Flags().StringVarP(&f.file, "file", "f", "", "write to this new `file` instead of stdout")
	cmd.Flags().BoolVar(&f.force, "force", false, "allow writing to a terminal, or overwriting an existing file")
	return cmd
}

func (a *app) copyRange(ctx context.Context, f *rangeFlags) error {
	switch {
	case f.from < 0 || f.to < 0:
		return usagef("--from and --to are byte positions, and must not be negative")
	case f.to > 0 && f.to < f.from:
		return usagef("--to %d lies before --from %d", f.to, f.from)
	case f.file == "" && !f.force && isTerminal(a.out):
		return usagef("raw bytes are not written to a terminal: redirect stdout, use --file, or insist with --force")
	}
	return a.with(ctx, func(c *client.Client) error {
		admin, err := c.Admin("")
		if err != nil {
			return err
		}
		return a.save(f.file, f.force, " from offset "+itoa(f.from),
			func(w io.Writer) (int64, error) { return admin.Range(ctx, f.from, f.to, w) })
	})
}
