package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/vfs"
)

func (a *app) dlqExportCommand() *cobra.Command {
	var f dlqFlags
	var name string
	cmd := &cobra.Command{
		Use:   "export --group GROUP (--all | --id ID | --since TIME | --until TIME)",
		Short: "Write dead letters as JSON, one per line, oldest first in each broker group",
		Long: "Write dead letters as JSON, one a line. A UTF-8 body is in the field body, any other in bodyBase64.\n" +
			"Both are exactly what the application has sent: what its client has compressed is decompressed.",
		Example: "  tandemctl dlq export --group billing --all --file billing.jsonl\n" +
			"  tandemctl dlq export --group billing --since 24h --waiting | jq -r .body",
		RunE: func(cmd *cobra.Command, args []string) error {
			q, err := f.query(args, true)
			if err != nil {
				return err
			}
			if name != "" && name != "-" {
				return a.exportToFile(cmd.Context(), q, name)
			}
			_, err = a.eachDeadLetter(cmd.Context(), q, func(d admin.DeadLetter) error { return printJSON(a.out, d.Export()) })
			return err
		},
	}
	f.register(cmd)
	f.registerWaiting(cmd)
	cmd.Flags().StringVarP(&name, "file", "f", "", "new `file` to write to; default: stdout")
	return cmd
}

func (a *app) exportToFile(ctx context.Context, q admin.DeadLetterQuery, name string) error {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, vfs.PrivateFileMode)
	if errors.Is(err, fs.ErrExist) { // it may be the last copy of messages
		return errdefs.Newf(errdefs.AlreadyExists, "FILE_EXISTS", "%s exists", name).
			WithRemedy("remove it, or name another file")
	}
	if err != nil {
		return err
	}
	w := bufio.NewWriter(file)
	n, failed := a.eachDeadLetter(ctx, q, func(d admin.DeadLetter) error { return printJSON(w, d.Export()) })
	if err := cmp.Or(w.Flush(), file.Sync(), file.Close()); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	switch {
	case failed == nil:
		sayf(a.errOut, "wrote %s to %s\n", human.Plural(n, "dead letter"), name)
	case n > 0:
		sayf(a.errOut, "%s is incomplete: it has %s\n", name, human.Plural(n, "dead letter"))
	default:
		_ = os.Remove(name) // so that the command can be repeated
	}
	return failed
}

func (a *app) dlqResendCommand() *cobra.Command {
	var f dlqFlags
	var o admin.ResendOptions
	cmd := &cobra.Command{
		Use:   "resend --group GROUP (--all | --id ID | --since TIME | --until TIME)",
		Short: "Deliver dead letters to their consumer group again",
		Long: "Deliver dead letters to their consumer group again, and to no other consumer group. Each message\n" +
			"gets all its attempts anew, and keeps its id, body, tag, keys and properties. The cluster remembers\n" +
			"what was resent, so a repeated or interrupted command sends no message twice.\n\n" +
			"Pull consumers, and consumers that commit offsets by themselves, read no retry topic. The command\n" +
			"is refused while only pull consumers run. In a consumer group without members, the messages wait.",
		Example: "  tandemctl dlq resend --group billing --all\n" +
			"  tandemctl dlq resend --group billing --since 2h --dry-run\n" +
			"  tandemctl dlq resend --group billing --id 7F000001A3C2E91B04D5000003E80001 --again",
		RunE: func(cmd *cobra.Command, args []string) error {
			q, err := f.query(args, true)
			if err != nil {
				return err
			}
			return a.withDeadLetters(cmd.Context(), func(api deadLetterAPI) error {
				return a.dlqResend(cmd.Context(), api, q, o)
			})
		},
	}
	f.register(cmd)
	cmd.Flags().BoolVar(&o.Again, "again", false, "also resend the dead letters that were resent before")
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "only show what would be sent")
	cmd.Flags().BoolP("yes", "y", false, "has no effect, because this command never asks")
	return cmd
}

func (a *app) dlqResend(ctx context.Context, api deadLetterAPI, q admin.DeadLetterQuery, o admin.ResendOptions) error {
	result, warnings, failed := api.resend(ctx, q, o)
	a.showWarnings(warnings)
	noneChosen := len(result.Brokers)+len(result.Missing) == 0
	if failed == nil && (noneChosen || len(q.IDs) == 0 || len(result.Missing) > 0) {
		defer a.sayWhatIsLeftOut(ctx, api, q, noneChosen)
	}
	if err := a.showResent(result, api.Clustered(), o.DryRun); err != nil {
		return err
	}
	for _, b := range result.Brokers {
		for _, r := range b.Value.Refusals {
			sayf(a.errOut, "! %s not resent: %s\n", are(int(r.Count), "dead letter"), cell(r.Reason))
		}
	}
	switch sum := result.Total(); {
	case failed != nil:
		return wrapUsage(failed)
	case sum.Refused > 0 && len(result.Missing) == 0:
		a.advise("`tandemctl dlq export --group " + q.Group + " --all --waiting` " +
			"exports the dead letters that were not resent")
		return errReported
	case sum.Sent+sum.Refused == 0 && sum.SentBefore > 0 && !a.json():
		say(a.errOut, "nothing is left to resend; --again sends them once more")
	}
	return missingDeadLetters(q.Group, result.Missing)
}

func (a *app) showResent(result admin.ResendResult, brokers, dryRun bool) error {
	header, rows := []string{"BROKER", "RESENT", "RESENT BEFORE", "REFUSED", "TO"}, [][]string(nil)
	if dryRun {
		header[1] = "WOULD RESEND"
	}
	for _, b := range result.Brokers {
		if r := b.Value; !a.json() {
			rows = append(rows, []string{
				b.Broker, itoa(r.Sent), itoa(r.SentBefore), itoa(r.Refused), orDash(strings.Join(r.Topics, ", ")),
			})
		} else if err := printJSON(a.out, struct {
			Broker string `json:"broker"`
			DryRun bool   `json:"dryRun,omitempty"`
			admin.Resent
		}{b.Broker, dryRun, r}); err != nil {
			return err
		}
	}
	if len(rows) > 0 {
		a.tableWithout(header, rows, map[string]bool{"BROKER": !brokers})
	}
	return nil
}
