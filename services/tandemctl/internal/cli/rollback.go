package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/vfs"
)

func (a *app) rollbackCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rollback",
		Short: "List, show and resend the messages that a failover has truncated from a node",
		Long: "When a node follows a new master, messages that only this node has are truncated from its commit log\n" +
			"and kept in the folder rollback/. Tandem never deletes them. Look at them, send the missing messages\n" +
			"again, and then delete their folder on the node.",
		Args: a.unknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return wantsCommand(cmd) },
	}
	cmd.AddCommand(a.rollbackListCommand(), a.rollbackShowCommand(), a.rollbackReplayCommand())
	return cmd
}

func (a *app) rollbackListCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List the ranges that failovers have truncated from the commit log of each node of --addr",
		Example: "  tandemctl rollback list --addr 10.0.0.1:10911,10.0.0.2:10911",
		Args:    noArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.rollbackList(cmd.Context()) },
	}
}

// keptRange is a line of rollback list's JSON.
type keptRange struct {
	Address    string `json:"address"`
	Name       string `json:"name"`
	FromOffset int64  `json:"fromOffset,string"`
	ToOffset   int64  `json:"toOffset,string"`
	Epoch      int64  `json:"epoch,string"`
	Size       int64  `json:"size,string"`
	Complete   bool   `json:"whole"`
}

func (a *app) rollbackList(ctx context.Context) error {
	return a.withEach(ctx, func(c *client.Client) error {
		l := a.listing(a.out, "ADDRESS", "NAME", "FROM", "TO", "TRUNCATED BY EPOCH", "SIZE", "COMPLETE")
		var failed error
		for _, addr := range c.Addresses() {
			admin, err := c.Admin(addr)
			if err != nil {
				return err
			}
			all, err := admin.Rollbacks(ctx)
			var st *client.NodeStatus
			if len(all) > 0 {
				st, err = admin.Status(ctx)
			}
			failed = errors.Join(failed, err)
			for _, r := range all {
				k := keptRange{addr, r.GetName(), r.GetFromOffset(), r.GetToOffset(), r.GetEpoch(), r.GetSize(), r.GetWhole()}
				if lacksBeginning(st, r) {
					k.Complete = false
					a.sayLacksBeginning(addr, r)
				}
				l.add(k, addr, k.Name, itoa(k.FromOffset), itoa(k.ToOffset), itoa(k.Epoch), human.Size(k.Size),
					yesNo(k.Complete))
			}
		}
		return l.end("nothing is kept: no log was truncated", errors.Join(flatten(failed)...))
	})
}

// lacksBeginning reports whether retention had removed the first truncated messages. Logs part where an epoch begins,
// so a range that begins with a file of the log instead is only what was left on the disk.
func lacksBeginning(st *client.NodeStatus, r *client.Rollback) bool {
	from, fileSize := r.GetFromOffset(), st.GetFileSize()
	return from > 0 && fileSize > 0 && from%fileSize == 0 &&
		!slices.ContainsFunc(st.GetEpochs(), func(e *storagev1.Epoch) bool { return e.GetStartOffset() == from })
}

func (a *app) sayLacksBeginning(addr string, r *client.Rollback) {
	sayf(a.errOut, "%s on %s is incomplete: the truncated messages before offset %d had already left the disk. "+
		"If they were archived, `tandemctl archive list` says how to restore them\n", r.GetName(), addr, r.GetFromOffset())
}

// showFlags are the flags of rollback show.
type showFlags struct {
	raw   bool
	file  string
	force bool
	full  bool
}

func (a *app) rollbackShowCommand() *cobra.Command {
	var f showFlags
	cmd := &cobra.Command{
		Use:   "show NODE NAME",
		Short: "Print the messages of a range that a failover has truncated, or copy its raw bytes",
		Long: "Print the messages of a truncated range, with the offsets that they had. A range may begin or end in\n" +
			"the middle of a record. Such a part is left out, and reported on stderr.",
		Example: "  tandemctl rollback show 10.0.0.1:10911 4096-8192-3\n" +
			"  tandemctl rollback show 10.0.0.1:10911 4096-8192-3 -o json\n" +
			"  tandemctl rollback show 10.0.0.1:10911 4096-8192-3 --raw --file kept.bin",
		Args: nodeAndName,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.rollbackShow(cmd.Context(), &f, args[0], args[1])
		},
	}
	cmd.Flags().BoolVar(&f.raw, "raw", false, "write the raw bytes of the range instead of its messages")
	cmd.Flags().StringVarP(&f.file, "file", "f", "", "write raw bytes to this new `file` instead of stdout")
	cmd.Flags().BoolVar(&f.force, "force", false,
		"allow writing raw bytes to a terminal, or overwriting an existing file")
	cmd.Flags().BoolVar(&f.full, "full", false, "do not shorten bodies")
	return cmd
}

func (a *app) rollbackShow(ctx context.Context, f *showFlags, addr, name string) error {
	if f.raw && f.file == "" && !f.force && isTerminal(a.out) {
		return usagef("raw bytes are not written to a terminal: redirect stdout, use --file, or insist with --force")
	}
	if f.file != "" && !f.raw {
		return usagef("--file needs --raw")
	}
	return a.node(ctx, addr, func(_ *client.Client, admin *client.Admin) error {
		if f.raw {
			return a.save(f.file, f.force, "", func(w io.Writer) (int64, error) { return admin.CopyRollback(ctx, name, w) })
		}
		p := a.printer(&readFlags{full: f.full})
		if err := admin.ReadRollback(ctx, name, p.print, a.sayGap); err != nil {
			return err
		}
		if p.n == 0 && !a.json() {
			say(a.errOut, "no complete message in it")
		}
		return nil
	})
}

func (a *app) sayGap(g *client.RollbackGap) error {
	sayf(a.errOut, "left out: %d to %d, %s\n", g.GetFromOffset(), g.GetToOffset(), g.GetReason())
	return nil
}

// openExport opens a file for writing that only its owner may read, even if the file exists. A pipe or a device stays
// as it is.
func openExport(name string, flag int) (*os.File, error) {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|flag, vfs.PrivateFileMode)
	if err != nil || flag&os.O_EXCL != 0 {
		return f, err
	}
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
		if err := f.Chmod(vfs.PrivateFileMode); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	return f, nil
}

// save has write fill a new file, or stdout without a name, and reports the size with note after it. It leaves no half
// file behind: one that failed is removed.
func (a *app) save(name string, over bool, note string, write func(io.Writer) (int64, error)) error {
	if name == "" {
		_, err := write(a.out)
		return err
	}
	mode := os.O_EXCL
	if over {
		mode = os.O_TRUNC
	}
	out, err := openExport(name, mode)
	if errors.Is(err, os.ErrExist) {
		return usagef("%s exists; write over it with --force", name)
	}
	if err != nil {
		return &usageError{fmt.Errorf("cannot write the file: %w", err)}
	}
	n, err := write(out)
	if err = errors.Join(err, out.Close()); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	sayf(a.errOut, "%s%s written to %s\n", human.Size(n), note, name)
	return nil
}
