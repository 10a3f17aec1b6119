package cli

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/archive/restore"
)

var errNoPin = errdefs.New(errdefs.NotFound, "ARCHIVE_NO_PIN",
	"the restored log with this id pins no messages in this archive").
	WithRemedy("`tandemctl archive list` shows the pins")

// tellRelatives says from which logs a log was restored, and which restored ones need it.
func (a *app) tellRelatives(s restore.Summary) {
	if len(s.Parents) > 0 {
		sayf(a.errOut, "%s/%s: restored; its older messages are in %s\n", s.Broker, s.Log, strings.Join(s.Parents, ", "))
	}
	for _, url := range s.OtherArchives {
		sayf(a.errOut, "%s/%s: older messages are only in the archive %s; keep and verify that too, or copy it here\n",
			s.Broker, s.Log, url)
	}
	for _, p := range s.Pins {
		sayf(a.errOut, "%s/%s: pinned below offset %d by the restored log %s, "+
			"until %s unless that log renews the pin\n",
			s.Broker, s.Log, p.To, p.Log, archiveTime(p.Until))
	}
}

func (a *app) unpinCommand() *cobra.Command {
	var f archiveFlags
	var yes bool
	cmd := &cobra.Command{
		Use:   "unpin --archive URL LOG",
		Short: "Let the archived messages expire that are kept for a restored broker group",
		Long: "A restored broker group reads older messages from the archive that it was restored from. It pins\n" +
			"them there, so that they do not expire. This command removes the pins of the restored broker group\n" +
			"whose log has the id LOG.\n\n" +
			"If --archive is also the restored broker group's own archive, that broker group stops reading the\n" +
			"messages within an hour. Otherwise, run the command for its own archive too, or a broker group that\n" +
			"still runs pins the messages again.",
		Example:     "  tandemctl archive unpin --archive s3://backups/tandem 5f0c3a9e1b7d2468",
		Annotations: callsNoCluster, Args: takes(1, 1, "the id of a restored log"),
	}
	f.addAddress(cmd)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id, err := strconv.ParseUint(args[0], 16, 64)
		if err != nil {
			return usagef("%q is not a log id; `tandemctl archive list` shows the ids", args[0])
		}
		return a.withArchive(&f, func(s restore.Source) error {
			err := a.confirm(yes, "The log %016x loses the archived messages from before its restore. Go on?", id)
			if err != nil {
				return err
			}
			u, err := parents.Unpin(cmd.Context(), s.Bucket, id, time.Now().UnixMilli())
			if err != nil {
				return err
			}
			return a.showUnpinned(fmt.Sprintf("%016x", id), u)
		})
	}
	return cmd
}

func (a *app) showUnpinned(log string, u parents.Unpinned) error {
	if len(u.From) == 0 && !u.Detached {
		return errNoPin.With("log", log)
	}
	out := struct {
		Log      string   `json:"log"`
		Unpinned []string `json:"unpinned"`
		Detached bool     `json:"detached"`
	}{log, []string{}, u.Detached}
	for _, l := range u.From {
		out.Unpinned = append(out.Unpinned, l.String())
	}
	err := a.result(out, "unpinned: the log %s holds nothing in this archive", log)
	if !u.Detached {
		a.advise("the restored broker group writes to another archive: if it still runs, " +
			"repeat this command with its archive.url")
	}
	return err
}
