package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/services/internal/archive/restore"
)

func (a *app) chooseCommand() *cobra.Command {
	var f archiveFlags
	var yes bool
	cmd := &cobra.Command{
		Use:   "choose --archive URL --epoch ID",
		Short: "Choose which master's log is valid after two masters have written to one archive",
		Long: "When two masters have written to one archive, it has two histories of the log. A restore then needs\n" +
			"--epoch, and the master with the lower epoch deletes no expired objects. Stop the wrong master, and\n" +
			"name the right history with this command. Other histories can still be restored with --epoch until\n" +
			"they expire. If the master of such a history writes again, the conflict returns.",
		Example:     "  tandemctl archive choose --archive s3://backups/tandem --epoch 5f0c3a9e1b7d2468",
		Annotations: callsNoCluster, Args: takes(0, 0, "the epoch with --epoch"),
	}
	f.add(cmd)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.withArchive(&f, func(s restore.Source) error {
			if s.Epoch == 0 {
				return usagef("%s needs --epoch; `tandemctl archive list` shows the ids", cmd.CommandPath())
			}
			out := struct {
				Epoch     string   `json:"epoch"`
				Dismissed []string `json:"dismissed"`
			}{Epoch: fmt.Sprintf("%016x", s.Epoch)}
			err := a.confirm(yes, "Restores will lack the messages that other masters have written "+
				"during or after epoch %s. Go on?",
				out.Epoch)
			if err == nil {
				out.Dismissed, err = restore.Choose(cmd.Context(), s)
			}
			if err != nil {
				return err
			}
			return a.result(out, "chosen: the history of epoch %s; dismissed epochs: %s",
				out.Epoch, cmp.Or(strings.Join(out.Dismissed, ", "), "none"))
		})
	}
	return cmd
}
