package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/ledger"
)

func (a *app) ledgerMemberCommand() *cobra.Command {
	cmd := a.parent(&cobra.Command{
		Use:   "member",
		Short: "List, add, promote, remove and replace members of a running ledger group",
		Long: "Change the members of a running ledger group, one at a time. Start a new node with an empty folder\n" +
			"and the settings group, selfId and listen. Do not set peers, and do not bootstrap it. The node is\n" +
			"added as a non-voter, copies the log, and is then promoted to a voter.\n\n" +
			"After the first change the group takes its members from the log. Keep `peers` current all the same,\n" +
			"because `ledger recover` needs it.",
		Example: "  tandemctl ledger member list\n" +
			"  tandemctl ledger member replace n0 n3 10.0.0.4:20911",
	})
	var yes bool
	remove := a.memberCommand("remove ID", "n0", "Remove a member; if it is the leader, it first hands leadership over",
		func(ctx context.Context, m *memberChanges, args []string) error { return m.remove(ctx, args[0], yes) })
	replace := a.memberCommand("replace OLD_ID NEW_ID ADDRESS", "n0 n3 10.0.0.4:20911",
		"Add a new node, and remove a member once the node has caught up; repeat it after an interruption",
		func(ctx context.Context, m *memberChanges, args []string) error {
			return m.replace(ctx, args[0], args[1], args[2], yes)
		})
	yesFlag(remove, &yes)
	yesFlag(replace, &yes)
	cmd.AddCommand(
		a.memberCommand("list", "", "Show the members, their roles and how much of the log each has",
			func(_ context.Context, m *memberChanges, _ []string) error { return m.show() }),
		a.memberCommand("add ID ADDRESS", "n3 10.0.0.4:20911", "Add an empty node as a non-voter; it begins to copy the log",
			func(ctx context.Context, m *memberChanges, args []string) error {
				return m.change(ctx, ledger.AddMember, args[0], args[1])
			}),
		a.memberCommand("promote ID", "n3", "Wait until a non-voter has caught up, and make it a voter",
			func(ctx context.Context, m *memberChanges, args []string) error { return m.promote(ctx, args[0]) }),
		remove, replace,
		a.memberCommand("update ID ADDRESS", "n1 10.0.0.9:20911",
			"Change the address of a member that has moved and kept its data",
			func(ctx context.Context, m *memberChanges, args []string) error {
				return m.change(ctx, ledger.UpdateMember, args[0], args[1])
			}))
	return cmd
}

// memberCommand makes a command that takes the arguments which use names, and begins with the list of members.
func (a *app) memberCommand(
	use, example, short string, run func(context.Context, *memberChanges, []string) error,
) *cobra.Command {
	words := strings.Fields(use)
	example = strings.TrimSpace("tandemctl ledger member " + words[0] + " " + example)
	return &cobra.Command{
		Use: use, Short: short, Example: "  " + example, ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != len(words)-1 {
				return usagef("the usage is `ledger member %s`, for example: %s", use, example)
			}
			return a.withLedger(func(c *ledger.Client) error {
				list, err := c.Members(cmd.Context())
				if err != nil {
					return err
				}
				return run(cmd.Context(), &memberChanges{a: a, c: c, list: list, index: list.GetMembersIndex()}, args)
			})
		},
	}
}
