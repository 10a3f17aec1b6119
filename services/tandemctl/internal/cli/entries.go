package cli

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// entryFlags are the fields of an entry.
type entryFlags[E admin.Entry] interface {
	register(cmd *cobra.Command)
	// entry makes an entry of the flags that were given, and names their fields.
	entry(cmd *cobra.Command, name string) (e E, fields []string, err error)
}

// entryCommands makes the commands that topics and groups have alike.
type entryCommands[E admin.Entry] struct {
	a        *app
	what     string // topic or group
	about    string // what else the help of a change says
	force    string // the help of --force; empty: no change is guarded
	of       func(api *adminAPI, broker string) entryAPI[E]
	flags    func() entryFlags[E]
	header   []string
	row      func(E) []string
	remark   func(E) string                               // what no column has room for; may be nil
	changed  func(*cobra.Command, reach, changedEntry[E]) // advises after a change; may be nil
	question func(name string, e E) string                // before a deletion; e may be nil
}

// noun names an entry in the help, where a bare "group" could be a broker group.
func (k *entryCommands[E]) noun() string {
	return strings.Replace(k.what, "group", "consumer group", 1)
}

func (k *entryCommands[E]) list(example string) *cobra.Command {
	var prefix string
	cmd := &cobra.Command{
		Use: "list", Short: "List " + k.noun() + "s by name", Example: example, Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return k.a.withAPI(cmd.Context(), func(c *adminAPI) error { return k.printAll(cmd.Context(), c, prefix) })
		},
	}
	cmd.Flags().StringVar(&prefix, "prefix", "", "list only the names that begin with this prefix")
	return k.a.localFlag(cmd)
}

func (k *entryCommands[E]) printAll(ctx context.Context, c *adminAPI, prefix string) error {
	rows, err := k.of(c, k.a.broker).list(ctx, prefix)
	if err == nil && len(rows) == 0 && !k.a.json() {
		say(k.a.errOut, k.a.hint("no "+k.what+"s; `tandemctl "+k.what+" create demo` makes one"))
	}
	l := k.listing(c, rows)
	if err == nil {
		k.a.markGroups(ctx, c, l.listing)
	}
	return cmp.Or(k.print(c, l, rows), err)
}

func (k *entryCommands[E]) listing(c *adminAPI, rows []admin.In[E]) clusterListing {
	l := k.a.clusterListing(c, k.a.out, k.header...)
	for _, r := range rows {
		l.add(r.Broker, r.Value, k.row(r.Value)...)
	}
	return l
}

// print ends the listing of rows, and adds their remarks.
func (k *entryCommands[E]) print(c *adminAPI, l clusterListing, rows []admin.In[E]) error {
	if err := l.end("", nil); err != nil || k.remark == nil || k.a.json() {
		return err
	}
	for _, r := range rows {
		if remark := k.remark(r.Value); remark != "" {
			sayf(k.a.out, "%s%s\n", remark, in(c, r.Broker))
		}
	}
	return nil
}

// show writes one entry as the broker groups have it, and names those that have none. failed is returned.
func (k *entryCommands[E]) show(c *adminAPI, rows []admin.In[E], failed error) error {
	if etag := admin.EtagOf(rows); k.a.json() && len(rows) > 0 && etag != rows[0].Value.GetEtag() {
		return cmp.Or(printWithClusterEtag(k.a.out, rows, etag), failed)
	}
	if err := k.print(c, k.listing(c, rows), rows); err != nil || k.a.json() {
		return cmp.Or(err, failed)
	}
	for _, r := range rows {
		if unknown := r.Value.GetUnknownJson(); unknown != "" {
			sayf(k.a.out, "and kept as it is%s: %s\n", in(c, r.Broker), unknown)
		}
	}
	for _, b := range c.brokers {
		if failed == nil && !slices.ContainsFunc(rows, func(r admin.In[E]) bool { return r.Broker == b.Name }) {
			sayf(k.a.errOut, "%s is left out: it lacks this %s, or is being retired\n", b.Name, k.what)
		}
	}
	return failed
}

// printWithClusterEtag writes the rows of an entry that differs between broker groups as JSON, with their common etag.
func printWithClusterEtag[E admin.Entry](w io.Writer, rows []admin.In[E], etag uint64) error {
	for _, r := range rows {
		var line strings.Builder
		if err := printIn(&line, r.Broker, r.Value); err != nil {
			return err
		}
		sayf(w, "%s,\"clusterEtag\":\"%d\"}\n", strings.TrimSuffix(line.String(), "}\n"), etag)
	}
	return nil
}

// one is a command about one entry that exists.
func (k *entryCommands[E]) one(verb, short string, run func(cmd *cobra.Command, name string) error) *cobra.Command {
	return &cobra.Command{
		Use: verb + " " + strings.ToUpper(k.what), Short: short, Args: oneName(k.what), ValidArgsFunction: completeNames(k.a, k.of),
		RunE: func(cmd *cobra.Command, args []string) error { return run(cmd, args[0]) },
	}
}

func (k *entryCommands[E]) get() *cobra.Command {
	return k.a.localFlag(k.one("get", "Show the settings of a "+k.noun(), func(cmd *cobra.Command, name string) error {
		return k.a.withAPI(cmd.Context(), func(c *adminAPI) error {
			rows, err := k.of(c, k.a.broker).get(cmd.Context(), name)
			return k.show(c, rows, err)
		})
	}))
}

// timeOfOldRoutes returns how long producers may keep a FIFO topic's old route, if only that has stopped a change.
func timeOfOldRoutes(err error) (wait time.Duration) {
	if errors.Is(err, admin.ErrFIFOLag) {
		wait, _ = time.ParseDuration(errdefs.As(err).Meta["wait"]) // Other refusals name no time.
	}
	return wait
}

// change has a changed entry saved, and shows it.
func (k *entryCommands[E]) change(cmd *cobra.Command, save func(entryAPI[E]) (changedEntry[E], error)) error {
	return k.a.withTables(cmd.Context(), func(c *adminAPI) error {
		done, err := save(k.of(c, k.a.broker))
		for wait := timeOfOldRoutes(err); wait > 0; wait = timeOfOldRoutes(err) {
			sayf(k.a.errOut, "waiting %v, until no producer has the old route\n", wait)
			if !backoff.Sleep(cmd.Context(), wait) {
				break
			}
			done, err = save(k.of(c, k.a.broker))
		}
		if errors.Is(err, admin.ErrFIFOLag) {
			return errdefs.As(err).WithRemedy("%s", withForceFlag(errdefs.As(err).Remedy))
		}
		if len(done.rows) == 0 {
			return err
		}
		k.a.adviseStoredOnly(cmd, done.warnings)
		if k.changed != nil {
			k.changed(cmd, c, done)
		}
		k.a.adviseOfWarnings(cmd, c, done.warnings)
		return k.show(c, done.rows, err)
	})
}

// withForceFlag names the flag in a remedy that offers force.
func withForceFlag(remedy string) string {
	return strings.Replace(remedy, "force the change", "give --force", 1)
}

// describe completes the help and the flags of a command that changes entries.
func (k *entryCommands[E]) describe(cmd *cobra.Command, example string, o *admin.ChangeOptions) *cobra.Command {
	cmd.Example = example
	if k.about != "" {
		cmd.Long = cmd.Short + ".\n\n" + k.about
	}
	if k.force != "" {
		cmd.Flags().BoolVar(&o.Force, "force", false, k.force)
	}
	return cmd
}

func (k *entryCommands[E]) create(example string) *cobra.Command {
	f := k.flags()
	var o admin.ChangeOptions
	short := "Create a " + k.noun() + ", with RocketMQ's defaults for the settings that are not given"
	cmd := k.one("create", short, func(cmd *cobra.Command, name string) error {
		e, _, err := f.entry(cmd, name)
		if err != nil {
			return err
		}
		return k.change(cmd, func(t entryAPI[E]) (changedEntry[E], error) {
			return t.create(cmd.Context(), e, o)
		})
	})
	cmd.ValidArgsFunction = nil // the name is new
	f.register(cmd)
	return k.describe(cmd, example, &o)
}

func (k *entryCommands[E]) update(example string) *cobra.Command {
	f := k.flags()
	var o admin.ChangeOptions
	cmd := k.one("update", "Change the given settings of a "+k.noun(), func(cmd *cobra.Command, name string) error {
		e, fields, err := f.entry(cmd, name)
		if err != nil {
			return err
		}
		if len(fields) == 0 && !o.Create {
			return usagef("name at least one setting to change; see %s --help", cmd.CommandPath())
		}
		o.ReplaceAttributes = cmd.Flags().Changed("attribute")
		return k.change(cmd, func(t entryAPI[E]) (changedEntry[E], error) {
			return t.update(cmd.Context(), e, append(fields, attributePaths(cmd)...), o)
		})
	})
	f.register(cmd)
	cmd.Flags().BoolVar(&o.Create, "create", false, "create the topic or consumer group if it does not exist")
	etagFlag(cmd, &o.Etag)
	return k.describe(cmd, example, &o)
}

// remove makes the command that deletes an entry. The caller may bind further flags to o.
func (k *entryCommands[E]) remove(short string, o *admin.ChangeOptions) *cobra.Command {
	var yes bool
	cmd := k.one("delete", short, func(cmd *cobra.Command, name string) error {
		return k.a.withAPI(cmd.Context(), func(c *adminAPI) error {
			found, err := k.of(c, k.a.broker).get(cmd.Context(), name)
			var first E
			var holders []string
			for _, r := range found {
				first, holders = found[0].Value, append(holders, r.Broker)
			}
			if len(found) == 0 {
				if holders, err = k.withoutEntry(cmd.Context(), c, name, *o, err); len(holders) == 0 {
					return err
				}
			}
			if !yes {
				k.warnOfDeletion(cmd.Context(), c, name, *o)
			}
			question := strings.TrimSuffix(k.question(name, first), "?") + in(c, holders...) + "?"
			if err := k.a.confirm(yes, "%s", question); err != nil {
				return err
			}
			done, err := k.of(c, k.a.broker).remove(cmd.Context(), name, *o)
			return cmp.Or(k.deleted(c, name, done.GetBrokers()), err)
		})
	})
	yesFlag(cmd, &yes)
	etagFlag(cmd, &o.Etag)
	return cmd
}

// warnOfDeletion shows the unread messages that a deletion would give up.
func (k *entryCommands[E]) warnOfDeletion(ctx context.Context, c *adminAPI, name string, o admin.ChangeOptions) {
	o.DryRun = true
	preview, _ := k.of(c, k.a.broker).remove(ctx, name, o) // The deletion itself reports an error.
	k.a.showWarnings(preview.GetWarnings())
}

// withoutEntry goes on with a deletion whose entry could not be read. It returns the broker groups that still have a
// consumer group's offsets or a topic's messages to delete, or else the error. If the entry is missing, the command may
// repeat an unconfirmed deletion, so it waits for the confirmation again.
func (k *entryCommands[E]) withoutEntry(
	ctx context.Context, c *adminAPI, name string, o admin.ChangeOptions, read error,
) (holders []string, _ error) {
	if errdefs.ClassOf(read) != errdefs.NotFound {
		return nil, read
	}
	o.DryRun = true
	found, err := k.of(c, k.a.broker).remove(ctx, name, o)
	if len(found.GetBrokers()) > 0 {
		return found.GetBrokers(), nil
	}
	if errdefs.ClassOf(err) == errdefs.NotFound {
		const etagOfNoEntry = 1 // The user has not agreed to delete an entry that is created meanwhile.
		_, err = k.of(c, k.a.broker).remove(ctx, name, admin.ChangeOptions{Etag: etagOfNoEntry})
	}
	if class := errdefs.ClassOf(err); err == nil || class == errdefs.NotFound || class == errdefs.PermissionDenied {
		return nil, read
	}
	return nil, err
}

func (k *entryCommands[E]) deleted(c *adminAPI, name string, brokers []string) error {
	if !k.a.json() && len(brokers) > 0 {
		sayf(k.a.out, "the %s %s is deleted%s\n", k.what, name, in(c, brokers...))
		return nil
	}
	l := k.a.clusterListing(c, k.a.out)
	for _, b := range brokers {
		l.add(b, map[string]string{"deleted": name})
	}
	return l.err
}

func etagFlag(cmd *cobra.Command, etag *uint64) {
	cmd.Flags().Uint64Var(etag, "if-etag", 0,
		"make the change only if the entry still has this `etag`, which -o json shows; "+
			"if the broker groups differ, give their clusterEtag")
}
