package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/human"
)

func (a *app) ledgerTransferCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "transfer [ID]",
		Short: "Hand leadership over to a member, by default to the most up-to-date follower",
		Long: "Hand leadership over to the member ID, or to the follower that has most of the log. The leader\n" +
			"pauses appends until that member has its whole log, and then the member is elected. No entry is\n" +
			"lost, and clients retry the appends that arrive during the pause.\n\n" +
			"The command refuses a member that is far behind, does not answer, or has no vote. If the member is\n" +
			"the leader already, nothing changes.",
		Example: "  tandemctl ledger transfer\n" +
			"  tandemctl ledger transfer n1",
		ValidArgsFunction: a.completeMembers,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return usagef("ledger transfer takes the id of one member: tandemctl ledger transfer n1")
			}
			return a.ledgerTransfer(cmd.Context(), strings.Join(args, ""))
		},
	}
}

func (a *app) ledgerTransfer(ctx context.Context, target string) error {
	return a.withLedger(func(c *ledger.Client) error {
		moved, err := c.Transfer(ctx, target)
		if err != nil {
			return err
		}
		if moved.GetTerm() == 0 {
			return a.result(moved, "%s (%s) leads already; nothing was changed", moved.GetTarget(), moved.GetAddress())
		}
		return a.result(moved, "term %d has ended; %s (%s) takes over",
			moved.GetTerm(), moved.GetTarget(), moved.GetAddress())
	})
}

// completeMembers completes the id of a member that could take over.
func (a *app) completeMembers(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	var ids []string
	ctx, cancel := context.WithTimeout(cmd.Context(), time.Second)
	defer cancel()
	_ = a.withLedger(func(c *ledger.Client) error { // nothing to offer where no node answers
		for _, m := range diagnosis.Ask(ctx, c) {
			for _, f := range m.Status.GetFollowers() {
				if id := f.GetId() + "\t" + f.GetAddress(); m.Status.GetLeader() == m.Status.GetId() {
					ids = append(ids, id)
				}
			}
		}
		return nil
	})
	return ids, cobra.ShellCompDirectiveNoFileComp
}

func (a *app) ledgerBootstrapCommand() *cobra.Command {
	var want []string
	var yes bool
	cmd := &cobra.Command{
		Use:   "bootstrap",
		Short: "Initialize a new ledger group; the first node of --addr supplies the list of members",
		Long: "Initialize a new ledger group. All members must be running, reachable and empty. You can repeat the\n" +
			"command until it succeeds.\n\n" +
			"Never use it for an existing group that has lost members. A node that has lost its disk rejoins by\n" +
			"itself and copies the log from the others, whereas a bootstrap would make it ignore the votes that\n" +
			"it gave before. If a majority has lost its disks, acknowledged entries may be gone. In that case,\n" +
			"`ledger recover` makes a new group from the remaining data.",
		Example: "  tandemctl ledger bootstrap --addr 10.0.0.1:20911\n" +
			"  tandemctl ledger bootstrap --members n0,n1,n2 --yes",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.ledgerBootstrap(cmd.Context(), want, yes) },
	}
	cmd.Flags().StringSliceVar(&want, "members", nil,
		"fail unless the node is configured with exactly these member `ids`")
	yesFlag(cmd, &yes)
	return cmd
}

func (a *app) ledgerBootstrap(ctx context.Context, want []string, yes bool) error {
	return a.withLedger(func(c *ledger.Client) error {
		admin, err := c.Admin("")
		if err != nil {
			return err
		}
		st, err := admin.Status(ctx)
		if err != nil {
			return err
		}
		ids, who := []string{st.GetId()}, []string{fmt.Sprintf("%s (%s)", st.GetId(), admin.Address())}
		for _, f := range st.GetFollowers() {
			ids, who = append(ids, f.GetId()), append(who, fmt.Sprintf("%s (%s)", f.GetId(), f.GetAddress()))
		}
		if len(want) > 0 {
			ids = want
		}
		slices.Sort(ids)
		if err := a.confirm(yes, "%s is configured with the members %s.\nMake them the new group %q?", admin.Address(), strings.Join(who, ", "), st.GetGroup()); err != nil {
			return err
		}
		made, err := admin.Bootstrap(ctx, ids)
		if e := errdefs.As(err); e != nil && e.Reason == ledger.ErrUnreachable.Reason && e.Meta["address"] != admin.Address() {
			return errdefs.Newf(e.Class, "MEMBER_UNREACHABLE", "%s cannot reach the member %s: %s", admin.Address(), e.Meta["address"], whyUnreached(e)).
				WithRemedy("start all members, then do this again")
		}
		if err != nil {
			return wrapUsage(err)
		}
		return a.result(map[string][]string{"members": made},
			"%s of the new group: %s; they elect a leader now (`%s ledger status`)",
			human.Plural(len(made), "member"), strings.Join(made, ", "), a.name())
	})
}
