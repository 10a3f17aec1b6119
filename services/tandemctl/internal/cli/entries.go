package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/client/config"
)

// entry is a topic or a group.
type entry interface {
	proto.Message
	GetName() string
	GetUnknownJson() string
}

// entryTable is a client's table of topics or of groups.
type entryTable[E entry] interface {
	List(ctx context.Context, prefix string, f func(E) error) error
	Get(ctx context.Context, name string) (E, error)
	Create(ctx context.Context, e E, ifVersion *config.Version) (E, error)
	Update(ctx context.Context, e E, fields []string, allowMissing bool, c config.Condition) (E, error)
	Delete(ctx context.Context, name string, c config.Condition) error
}

// entryFlags are the fields of an entry.
type entryFlags[E entry] interface {
	register(cmd *cobra.Command)
	// entry makes an entry of the flags that were given, and names their fields.
	entry(cmd *cobra.Command, name string) (e E, fields []string, err error)
}

// entryCommands makes the commands that topics and groups have alike.
type entryCommands[E entry] struct {
	a        *app
	what     string // topic or group
	about    string // what else the help of a change says
	of       func(*config.Client) entryTable[E]
	flags    func() entryFlags[E]
	header   []string
	row      func(E) []string
	before   func(cmd *cobra.Command, c *config.Client, name string) // is called before an update; may be nil
	changed  func(*cobra.Command, *config.Client, E)                 // advises after a change
	question func(E) string                                          // before a deletion
}

func (k *entryCommands[E]) list(example string) *cobra.Command {
	var prefix string
	cmd := &cobra.Command{
		Use: "list", Short: "List " + k.what + "s by name", Example: example, Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return k.a.withConfig(func(c *config.Client) error { return k.printAll(cmd.Context(), c, prefix) })
		},
	}
	cmd.Flags().StringVar(&prefix, "prefix", "", "only names that begin so")
	return k.a.localFlag(cmd)
}

func (k *entryCommands[E]) printAll(ctx context.Context, c *config.Client, prefix string) error {
	l := k.a.listing(k.a.out, k.header...)
	err := k.of(c).List(ctx, prefix, func(e E) error { return l.add(e, k.row(e)...) })
	if err == nil && l.end() {
		say(k.a.errOut, k.a.hint("no "+k.what+"s; `tandemctl "+k.what+" create demo` makes one"))
	}
	return err
}

// show writes one entry.
func (k *entryCommands[E]) show(e E) error {
	if k.a.json() {
		return printProto(k.a.out, e)
	}
	table(k.a.out, k.header, [][]string{k.row(e)})
	if e.GetUnknownJson() != "" {
		sayf(k.a.out, "and kept as it is: %s\n", e.GetUnknownJson())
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
	return k.a.localFlag(k.one("get", "Show a "+k.what, func(cmd *cobra.Command, name string) error {
		return k.a.withConfig(func(c *config.Client) error {
			e, err := k.of(c).Get(cmd.Context(), name)
			if err != nil {
				return err
			}
			return k.show(e)
		})
	}))
}

// change has a changed entry saved, and shows it.
func (k *entryCommands[E]) change(cmd *cobra.Command, save func(*config.Client) (E, error)) error {
	return k.a.withConfig(func(c *config.Client) error {
		e, err := save(c)
		if err != nil {
			return wrapUsage(err)
		}
		k.changed(cmd, c, e)
		return k.show(e)
	})
}

// describe completes the help of a command that changes entries.
func (k *entryCommands[E]) describe(cmd *cobra.Command, example string) *cobra.Command {
	cmd.Example = example
	if k.about != "" {
		cmd.Long = cmd.Short + ".\n\n" + k.about
	}
	return cmd
}

func (k *entryCommands[E]) create(example string) *cobra.Command {
	f := k.flags()
	cmd := k.one("create", "Add a "+k.what+"; what is not given is RocketMQ's default", func(cmd *cobra.Command, name string) error {
		e, _, err := f.entry(cmd, name)
		if err != nil {
			return err
		}
		return k.change(cmd, func(c *config.Client) (E, error) { return k.of(c).Create(cmd.Context(), e, nil) })
	})
	cmd.ValidArgsFunction = nil // the name is new
	f.register(cmd)
	return k.describe(cmd, example)
}

func (k *entryCommands[E]) update(example string) *cobra.Command {
	f := k.flags()
	var create bool
	var etag uint64
	cmd := k.one("update", "Change what is given of a "+k.what, func(cmd *cobra.Command, name string) error {
		e, fields, err := f.entry(cmd, name)
		if err != nil {
			return err
		}
		if len(fields) == 0 && !create {
			return usagef("nothing to change is given; see %s --help", cmd.CommandPath())
		}
		return k.change(cmd, func(c *config.Client) (E, error) {
			if k.before != nil {
				k.before(cmd, c, name)
			}
			return k.of(c).Update(cmd.Context(), e, fields, create, config.Condition{Etag: etag})
		})
	})
	f.register(cmd)
	cmd.Flags().BoolVar(&create, "create", false, "add it where it is missing")
	etagFlag(cmd, &etag)
	return k.describe(cmd, example)
}

func (k *entryCommands[E]) remove(short string) *cobra.Command {
	var yes bool
	var etag uint64
	cmd := k.one("delete", short, func(cmd *cobra.Command, name string) error {
		return k.a.withConfig(func(c *config.Client) error {
			e, err := k.of(c).Get(cmd.Context(), name)
			if err != nil {
				return err
			}
			if err := k.a.confirm(yes, "%s", k.question(e)); err != nil {
				return err
			}
			if err := k.of(c).Delete(cmd.Context(), name, config.Condition{Etag: etag}); err != nil {
				return err
			}
			if k.a.json() {
				return printJSON(k.a.out, map[string]string{"deleted": name})
			}
			sayf(k.a.out, "the %s %s is deleted\n", k.what, name)
			return nil
		})
	})
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	etagFlag(cmd, &etag)
	return cmd
}

func etagFlag(cmd *cobra.Command, etag *uint64) {
	cmd.Flags().Uint64Var(etag, "if-etag", 0, "only while it has this `etag` (-o json shows it)")
}
