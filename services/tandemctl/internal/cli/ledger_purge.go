package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/ledger"
)

func (a *app) ledgerPurgeCommand() *cobra.Command {
	var before int64
	var yes bool
	cmd := &cobra.Command{
		Use:   "purge --before INDEX",
		Short: "Remove the entries before an index on all members",
		Long: "Remove the entries before an index on all members. It cannot be undone: there is no snapshot, and a reader\n" +
			"below the index gets an error. Only committed entries can be removed. Disk space is freed in\n" +
			"whole files.\n\n" +
			"It works with full disks and without a leader; name all nodes with --addr then. A member that is down purges\n" +
			"when it is back. The command fails with PURGE_INCOMPLETE if a member answers that it cannot purge.\n" +
			"To purge by age or size, set fileReservedTime or maxLogSize in the nodes' configuration.",
		Example: "  tandemctl ledger purge --before 100000",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if before < 1 {
				return usagef("ledger purge needs the first index to keep, 1 or more: tandemctl ledger purge --before 1000")
			}
			return a.ledgerPurge(cmd.Context(), before, yes)
		},
	}
	cmd.Flags().Int64Var(&before, "before", 0, "first `index` to keep; at most the commit index + 1")
	yesFlag(cmd, &yes)
	return cmd
}

func (a *app) ledgerPurge(ctx context.Context, before int64, yes bool) error {
	return a.withLedger(func(c *ledger.Client) error {
		b, err := c.Bounds(ctx, ledger.Local)
		if err != nil {
			return err
		}
		err = a.confirm(yes, "The log has the entries %d to %d.\nRemove those before %d on all members, for good?",
			b.GetFirstIndex(), b.GetCommittedIndex(), before)
		if err != nil {
			return err
		}
		done, err := c.Purge(ctx, before)
		switch {
		case err != nil:
			return err
		case done.GetFirstIndex() < done.GetFloor():
			return a.result(done,
				"the entries before %d will be purged; "+
					"the leader keeps the entries from %d on until its followers have them",
				done.GetFloor(), done.GetFirstIndex())
		}
		return a.result(done, "the entries before %d are purged; the log begins at %d",
			done.GetFloor(), done.GetFirstIndex())
	})
}
