package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/textfile"
	"github.com/tandemlog/tandem/services/internal/aclimport"
)

// withRights calls f with the accounts as the nodes serve them, because the admin API has no export and no import.
func (a *app) withRights(ctx context.Context, f func(*config.Rights) error) error {
	return a.withCluster(ctx, func(c *admin.Cluster) error {
		r, err := c.Rights(ctx)
		if err == nil {
			err = f(r)
		}
		return wrapUsage(err)
	})
}

func (a *app) rightsExportCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "export [FILE]",
		Short: "Write all accounts and rules to a file or stdout, as a backup or for rights.file",
		Long: "Write all accounts and rules to FILE or to stdout. The secrets in the export are encrypted, so it\n" +
			"can be used only together with the cluster key. Only its owner may read FILE.",
		Example: "  tandemctl rights export rights.json", Args: atMostOneFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withRights(cmd.Context(), func(r *config.Rights) error {
				data, err := r.Export(cmd.Context())
				data = dated(data, time.Now())
				switch {
				case err != nil:
				case len(args) == 0 || args[0] == "-":
					_, err = a.out.Write(data)
				default:
					if err = replaceFile(args[0], data); err == nil {
						sayf(a.errOut, "Wrote the accounts to %s.\n", args[0])
					}
				}
				return err
			})
		},
	}
}

// dated adds the time to an export. It stands outside of the checksum, where readers ignore it.
func dated(export []byte, now time.Time) []byte {
	return fmt.Appendf(bytes.TrimSuffix(export, []byte("}\n")), `,"exported":%q}`+"\n", now.UTC().Format(time.RFC3339))
}

// ageOf says when an export was made, as far as it tells.
func ageOf(export []byte, now time.Time) string {
	var outer struct{ Exported time.Time }
	if json.Unmarshal(export, &outer) != nil || outer.Exported.IsZero() {
		return "does not say how old it is"
	}
	return "was made " + human.Ago(now, outer.Exported)
}

// replaceFile writes a file in one step, as a process may be reading it. What is no regular file is only written to.
func replaceFile(name string, data []byte) error {
	if info, err := os.Lstat(name); err == nil && !info.Mode().IsRegular() {
		f, err := openExport(name, os.O_TRUNC)
		if err != nil {
			return err
		}
		_, err = f.Write(data)
		return cmp.Or(err, f.Close())
	}
	return writeComplete(name, func(f *os.File) error {
		_, err := f.Write(data)
		return err
	})
}

// rightsImportFlags say what is imported, and how.
type rightsImportFlags struct {
	broker, credentials             string
	replace, asWritten, dryRun, yes bool
}

func (a *app) rightsImportCommand() *cobra.Command {
	var f rightsImportFlags
	cmd := &cobra.Command{
		Use:   "import [FILE]",
		Short: "Import accounts from a plain_acl.yml, a running RocketMQ 5 broker, or an export",
		Long: "Import accounts with their secrets and rules. After an error, no account is imported. Existing\n" +
			"accounts stay unchanged. FILE is RocketMQ 4's plain_acl.yml, an export, or the copy that a server\n" +
			"keeps in tandem/rights (- is stdin).\n\n" +
			"The imported rules allow and deny the same as they did in RocketMQ, and each exception is printed as\n" +
			"a note. An ambiguous value is refused with its line number.",
		Example: "  tandemctl rights import conf/plain_acl.yml --dry-run\n" +
			"  tandemctl rights import --from-broker 10.0.0.1:10911 --broker-credentials conf/tools.yml\n" +
			"  tandemctl rights import rights.json --replace",
		Args: atMostOneFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			if (len(args) == 0) == (f.broker == "") {
				return usagef("name either a file or --from-broker")
			}
			return a.importRights(cmd.Context(), strings.Join(args, ""), f)
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&f.broker, "from-broker", "",
		"import from the broker at this `address` (RocketMQ 5.3 or later); it sends the passwords unencrypted")
	fs.StringVar(&f.credentials, "broker-credentials", "",
		"`file` with the accessKey and secretKey of a Super user of --from-broker, such as tools.yml")
	fs.BoolVar(&f.replace, "replace", false,
		"when importing an export, overwrite existing accounts, and delete the accounts that it lacks")
	fs.BoolVar(&f.asWritten, "as-written", false,
		"read a plain_acl.yml as it was meant, unlike RocketMQ: pub is PUB, 01234567 is text, and a* is a prefix")
	fs.BoolVar(&f.dryRun, "dry-run", false, "only say what would change")
	fs.BoolVarP(&f.yes, "yes", "y", false,
		"do not ask before --replace, or before importing an export that may undo later changes")
	return cmd
}

// exportStart tells an export from a plain_acl.yml, which may be written as JSON too.
var exportStart = regexp.MustCompile(`^\s*\{\s*"(sha256|rights)"`)

func (a *app) importRights(ctx context.Context, file string, f rightsImportFlags) error {
	var data []byte
	var err error
	if name := cmp.Or(file, f.credentials); name != "" {
		if data, err = a.readLimited(name, 4*rights.MaxFile); err != nil { // an export may be indented
			return err
		}
	}
	if text, err := textfile.Decode(data); err == nil && file != "" && exportStart.MatchString(text) {
		return a.importExport(ctx, []byte(text), f)
	}
	if f.replace {
		return usagef("--replace works only with an export; to import other accounts again, delete them first")
	}
	var found *aclimport.Accounts
	if file != "" {
		found, err = aclimport.ReadPlain(file, data, f.asWritten)
	} else {
		found, err = a.readBroker(ctx, f, data)
	}
	if err != nil {
		return err
	}
	for _, note := range found.Notes {
		say(a.errOut, wrap("note: ", note, lineWidth(a.errOut)))
	}
	return a.createAll(ctx, found.List, f.dryRun)
}

func (a *app) readBroker(
	ctx context.Context, f rightsImportFlags, credentials []byte,
) (_ *aclimport.Accounts, err error) {
	var user remoting.Credentials
	if f.credentials != "" {
		if user, err = aclimport.ReadCredentials(f.credentials, credentials); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	return aclimport.ReadBroker(ctx, f.broker, user)
}

func (a *app) createAll(ctx context.Context, accounts []aclimport.Account, dryRun bool) error {
	req := &configsyncv1.ChangeRightsRequest{DryRun: dryRun}
	for _, from := range accounts {
		to := &config.Account{Name: from.Name, Super: from.Super, Disabled: from.Disabled}
		for _, r := range from.Rules {
			rule := &config.Rule{
				Resource: r.Resource.String(), Actions: r.Actions.Names(), Deny: r.Deny,
				DefaultPolicy: r.Default,
			}
			for _, source := range r.Sources {
				rule.SourceIps = append(rule.SourceIps, source.String())
			}
			to.Rules = append(to.Rules, rule)
		}
		create := &configsyncv1.CreateAccount{Account: to, Secret: from.PlainSecret, SkipExisting: true}
		req.Changes = append(req.Changes,
			&config.RightsChange{Account: from.Name, Change: &configsyncv1.RightsChange_Create{Create: create}})
	}
	return a.withRights(ctx, func(r *config.Rights) error {
		resp, err := r.Change(ctx, req)
		if err != nil {
			return err
		}
		result := &configsyncv1.ImportRightsResponse{Version: resp.GetVersion()}
		if len(resp.GetChanged()) == 0 {
			say(a.errOut, "The import was repeated, so this lists accounts that existed too; those were left as they are.")
		}
		var added []*config.Account
		for i, c := range req.GetChanges() {
			if i >= len(resp.GetChanged()) || resp.GetChanged()[i] {
				result.Added, added = append(result.Added, c.GetAccount()), append(added, c.GetCreate().GetAccount())
			} else {
				result.Kept = append(result.Kept, c.GetAccount())
			}
		}
		if len(added) > 0 && !a.json() {
			err = a.printRules(added)
			say(a.out)
		}
		return cmp.Or(err, a.printImport(a.out, result, dryRun))
	})
}

func (a *app) importExport(ctx context.Context, data []byte, f rightsImportFlags) error {
	d, err := rights.DecodeFile(data)
	if err != nil {
		return err
	}
	question := "Import the accounts?"
	if f.replace {
		question = "Accounts that the export lacks are deleted, and the others get its secrets and rules. Replace them?"
	}
	return a.withRights(ctx, func(r *config.Rights) error {
		req := &configsyncv1.ImportRightsRequest{Document: d.EncodeFile(), Replace: f.replace, DryRun: true}
		effect, err := r.Import(ctx, req)
		if err != nil {
			return err
		}
		warning := importWarning(effect, ageOf(data, time.Now()))
		if warning != "" {
			say(a.errOut, wrap("warning: ", warning, lineWidth(a.errOut)))
		}
		asks := f.replace || warning != "" && isTerminal(a.in)
		return a.previewed(f.dryRun, f.yes || !asks, question, func(w io.Writer, dry bool) (err error) {
			req.DryRun = dry
			if !dry {
				effect, err = r.Import(ctx, req)
			}
			if err != nil {
				return err
			}
			return a.printImport(w, effect, dry)
		})
	})
}

// importWarning says how an import may let in a caller that was shut out since the export; "" if it cannot.
func importWarning(r *configsyncv1.ImportRightsResponse, age string) string {
	const check = " Then disable or delete again the accounts that you have shut out since, replace leaked secrets, " +
		"and repeat revocations and denials. The audit log has each change."
	switch later := r.GetLaterChanges(); {
	case len(r.GetAdded())+len(r.GetReplaced()) == 0:
	case later > 0:
		return fmt.Sprintf("the export %s, and is older than the accounts of this cluster by %s, which the import can undo.",
			age, human.Plural(int(later), "change")) + check
	case r.GetHomeWasEmpty():
		return "the export " + age + ". The cluster has no accounts to compare it with, " +
			"so the import undoes all newer changes, if there were any." + check
	}
	return ""
}

func (a *app) printImport(w io.Writer, r *configsyncv1.ImportRightsResponse, dry bool) error {
	if a.json() && w == a.out {
		return printJSON(w, r)
	}
	for _, part := range []struct {
		did, would string
		names      []string
	}{
		{"Added", "Would add", r.GetAdded()},
		{"Replaced", "Would replace", r.GetReplaced()},
		{"Enabled again", "Would enable again", r.GetEnabled()},
		{"Accept another secret", "Would accept another secret", r.GetOtherSecrets()},
		{"Deleted", "Would delete", r.GetDeleted()},
		{"Exist, and were left as they are", "Exist, and would be left as they are", r.GetKept()},
	} {
		if dry {
			part.did = part.would
		}
		if len(part.names) > 0 {
			sayf(w, "%s: %s\n", part.did, strings.Join(part.names, ", "))
		}
	}
	return nil
}
