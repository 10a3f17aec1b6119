package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/human"
)

// surveyTime is how long a master may take to compare its catalogue with a large bucket.
const surveyTime = time.Hour

func (a *app) giveUpCommand() *cobra.Command {
	var yes, dryRun bool
	cmd := &cobra.Command{
		Use:   "give-up",
		Short: "Let consumers skip the archived messages that their broker group cannot find",
		Long: "Consumers wait for archived messages that their broker group cannot find. This command gives those\n" +
			"messages up, so that the consumers skip them. It calls the master, and deletes no object.\n\n" +
			"A master with archive.url gives up only the messages that are missing from its bucket, and those\n" +
			"that a read has found damaged there. A master without archive.url gives up the whole archive, which\n" +
			"is the last step of turning an archive off.\n\n" +
			"The master has to list the objects of the archive, so the command waits for up to an hour unless you\n" +
			"set --timeout.",
		Example: "  tandemctl archive give-up --dry-run\n  tandemctl archive give-up --broker broker-a",
		Args:    takes(0, 0, "no arguments"),
	}
	yesFlag(cmd, &yes)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would be given up")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.withCluster(cmd.Context(), func(c *admin.Cluster) error {
			b, err := c.Broker("")
			if err != nil {
				return wrapUsage(err)
			}
			storages, err := b.Storage()
			if err != nil {
				return err
			}
			patience := surveyTime
			if cmd.Flags().Changed("timeout") {
				patience = a.timeout
			}
			return a.giveUpPast(cmd.Context(), storages, patience, yes, dryRun)
		})
	}
	return cmd
}

func (a *app) giveUpPast(ctx context.Context, storages *client.Client, patience time.Duration, yes, dryRun bool) error {
	addr, err := storages.FindMaster(ctx)
	if err != nil {
		return err
	}
	master, err := storages.Admin(addr)
	if err != nil {
		return err
	}
	call := func(dryRun bool) (*client.GivenUpPast, error) {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		return master.GiveUpArchivedPast(ctx, dryRun)
	}
	plan, err := call(dryRun || !yes)
	switch {
	case err != nil:
		return err
	case plan.GetLogBytes() == 0 && plan.GetAbandonedUrl() == "":
		return a.result(plan, "nothing is given up: the master %s misses no archived message", addr)
	case dryRun:
		return a.result(plan, "would give up: %s", givenUpText(plan))
	case yes:
		return a.result(plan, "given up: %s", givenUpText(plan))
	}
	if err := a.confirm(yes, "Consumers of the master %s will skip %s. Go on?", addr, givenUpText(plan)); err != nil {
		return err
	}
	done, err := call(false)
	if err != nil {
		return err
	}
	return a.result(done, "given up: %s", givenUpText(done))
}

func givenUpText(g *client.GivenUpPast) string {
	if url := g.GetAbandonedUrl(); url != "" {
		return "all messages that only the archive " + url + " has, in up to " + human.Size(g.GetLogBytes()) + " of the log"
	}
	return "the messages that the archive lacks, in " + human.Size(g.GetLogBytes()) + " of the log"
}
