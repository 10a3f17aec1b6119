package cli

import (
	"cmp"

	"github.com/spf13/cobra"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/human"
)

func (a *app) standbyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "standby",
		Short: "Move the master between a broker group's nodes and its standby",
		Long: "A broker group with a standby has two sites: its regular nodes and the standby. Only one site serves\n" +
			"clients. After a forced takeover, the other site is fenced, which means that it refuses clients.\n\n" +
			"Each of these commands names a storage of the site that does not serve, and can be repeated. If the\n" +
			"regular nodes are lost, make the standby the master with `tandemctl promote NODE --force` instead.",
		Args: a.unknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return wantsCommand(cmd) },
	}
	cmd.AddCommand(a.siteCommand(storagev1.SiteAction_SITE_ACTION_SWITCH, "Move the master to %s?", &cobra.Command{
		Use:   "switch NODE",
		Short: "Move the master to the standby, or back, without losing a message",
		Long: "Make NODE the master in place of the master at the other site, which then copies NODE. NODE is the\n" +
			"standby, or for the way back one of the broker group's nodes. Sends go on while NODE catches up, and\n" +
			"then wait for a moment. If NODE has much to copy, raise --timeout or repeat the command.\n\n" +
			"If NODE is fenced, its site first rejoins, as with `tandemctl standby rejoin`.",
		Example: "  tandemctl standby switch dr-0:10911\n  tandemctl standby switch mq-0:10911 --yes",
	}), a.siteCommand(storagev1.SiteAction_SITE_ACTION_REJOIN, "Let the site of %s copy the other site?", &cobra.Command{
		Use:   "rejoin NODE",
		Short: "Let the site that a takeover has shut out (fenced) copy the site that now serves",
		Long: "Let the fenced site of NODE copy the other site, which keeps the master. Messages that only the fenced\n" +
			"site has are removed from its commit logs and saved in each node's folder rollback/.\n" +
			"`tandemctl rollback list` shows them. The fenced site's topics, offsets and accounts are replaced\n" +
			"with those of the other site.",
		Example: "  tandemctl standby rejoin mq-0:10911",
	}), a.siteCommand(storagev1.SiteAction_SITE_ACTION_UNFENCE, "Lift the fence, and make %s the master?", &cobra.Command{
		Use:   "unfence NODE",
		Short: "Undo a standby's takeover: the regular nodes serve their own data again, not the standby's",
		Long: "Lift the fence of a broker group's nodes, and make NODE their master. Use it if the standby was\n" +
			"promoted by mistake, or was lost while it served. The nodes go on with the data that they have. The\n" +
			"standby is fenced as soon as it reaches them.",
		Example: "  tandemctl standby unfence mq-0:10911",
	}))
	return cmd
}

// siteCommand completes the command for an action. The question has a place for the node's address.
func (a *app) siteCommand(action storagev1.SiteAction, question string, cmd *cobra.Command) *cobra.Command {
	var yes bool
	req := &adminv1.ChangeSiteRequest{Action: action}
	cmd.Long, cmd.Args = cmd.Long+"\n\n"+proxiedNodeHelp, oneNode
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		req.Address, req.ValidateOnly = trimmed(args)[0], true
		return a.withServiceOf(cmd.Context(), req.GetAddress(), func(service adminv1.ClusterServiceClient) error {
			plan, err := service.ChangeSite(cmd.Context(), req)
			if err != nil {
				return wrapUsage(err)
			}
			for _, w := range plan.GetWarnings() {
				say(a.errOut, w.GetMessage())
			}
			if err := a.confirm(yes, question, req.GetAddress()); err != nil {
				return err
			}
			ctx, cancel := a.changing(cmd)
			defer cancel()
			req.ValidateOnly = false
			done, err := service.ChangeSite(ctx, req)
			if err != nil {
				return err
			}
			return a.siteResult(req, done.GetResult())
		})
	}
	if action == storagev1.SiteAction_SITE_ACTION_UNFENCE {
		cmd.Flags().BoolVar(&req.Depose, "depose", false,
			"lift the fence even though the standby answers and takes sends")
	}
	yesFlag(cmd, &yes)
	return cmd
}

func (a *app) siteResult(req *adminv1.ChangeSiteRequest, r *storagev1.ChangeSiteResponse) error {
	switch {
	case req.GetAction() == storagev1.SiteAction_SITE_ACTION_REJOIN:
		return a.result(r, "%s copies the master %s, generation %d", req.GetAddress(), r.GetMaster(), r.GetGeneration())
	case r.GetUnchanged():
		return a.result(r, "this site serves already: %s is the master, generation %d", r.GetMaster(), r.GetGeneration())
	}
	return a.result(r, "%s is the master, generation %d", r.GetMaster(), r.GetGeneration())
}

// otherSite shows what a master knows of the storages at its other site.
func (p page) otherSite(all []*storagev1.RemoteNode) {
	for _, r := range all {
		sayf(p.w, "  other site %s: %s\n", r.GetAddress(),
			cmp.Or(r.GetReason(), "copies this master, "+human.Size(r.GetLagBytes())+" behind"))
	}
}
