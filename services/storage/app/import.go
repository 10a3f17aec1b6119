package app

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"text/tabwriter"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/migration/dledger"
)

const (
	importName, importArgs = "import-dledger", "[-dry-run] OLD... NEW"
	importUsage            = "usage: " + importName + " " + importArgs
	importAbout            = `Makes the empty folder NEW a store with the messages and tables of a stopped RocketMQ broker in DLedger mode.
Name the storePathRootDir of each member of the group as OLD: the one with the newest log is taken. None is changed.
-dry-run says which one that is and how much space it needs, and writes nothing. An interrupted import can be repeated.
Exit code: 0 done; 1 the log is damaged; 2 the command line is wrong, or OLD is no such folder; 3 a folder is in use,
or NEW is not empty or too small.`
)

// importCommand is `storage import-dledger`.
func importCommand() service.Command[Config] {
	return service.Command[Config]{
		Name: importName, Args: importArgs,
		Summary: "Makes the data directory NEW from the directories OLD of a stopped RocketMQ broker group in " +
			"DLedger mode, which stay unchanged. With -dry-run it only shows which directory it would use and how " +
			"much space it needs.",
		Run: func(ctx context.Context, _ *Config, args []string, out io.Writer) error {
			return runImport(ctx, vfs.OS(), args, out, terminal(os.Stderr))
		},
	}
}

// readImportArgs returns the folders that args name. After -h the error is flag.ErrHelp.
func readImportArgs(args []string, out io.Writer) (old []string, target string, dryRun bool, err error) {
	flags := flag.NewFlagSet(importName, flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.BoolVar(&dryRun, "dry-run", false, "write nothing")
	for ; err == nil && len(args) > 0; args = flags.Args()[min(1, flags.NArg()):] { // a flag may follow a folder
		if err = flags.Parse(args); flags.NArg() > 0 {
			old = append(old, flags.Arg(0))
		}
	}
	switch {
	case errors.Is(err, flag.ErrHelp):
		_, written := fmt.Fprintf(out, "%s\n\n%s\n", importUsage, importAbout)
		return nil, "", false, errors.Join(err, written)
	case err != nil:
		return nil, "", false, errdefs.Invalid(importName, "%v; %s", err, importUsage)
	case len(old) < 2 || old[len(old)-1] == "":
		return nil, "", false, errdefs.Invalid(importName, "takes the old folders and a new one; %s", importUsage)
	}
	old, target = old[:len(old)-1], old[len(old)-1]
	for _, dir := range old {
		if isWithin(dir, target) || isWithin(realPath(dir), realPath(target)) {
			return nil, "", false, dledger.ErrTarget.WithMsg("%s is in the old folder %s", target, dir)
		}
	}
	return old, target, dryRun, nil
}

func isWithin(dir, name string) bool {
	way, err := filepath.Rel(dir, name)
	return err == nil && filepath.IsLocal(way)
}

// realPath returns an absolute path without links, also of a folder that is not there yet.
func realPath(dir string) string {
	dir, _ = filepath.Abs(dir) // fails only without a working directory, and then the import does too
	if resolved, err := filepath.EvalSymlinks(dir); err == nil || dir == filepath.Dir(dir) {
		return resolved
	}
	return filepath.Join(realPath(filepath.Dir(dir)), filepath.Base(dir))
}

// runImport imports the folders that args name. Progress goes to term; without one, a line goes to out now and then.
func runImport(ctx context.Context, fsys vfs.FS, args []string, out, term io.Writer) error {
	old, target, dryRun, err := readImportArgs(args, out)
	if err != nil {
		return err
	}
	var members []*dledger.Member
	for _, dir := range old {
		m, err := dledger.Open(fsys, dir)
		if err != nil {
			return err
		}
		defer m.Close() //nolint:errcheck // nothing was written
		members = append(members, m)
	}
	if _, err := out.Write(memberTable(members)); err != nil {
		return err
	}
	choice, err := dledger.ChooseSources(members)
	if err != nil {
		return err
	}
	plan, err := dledger.Prepare(ctx, choice, target)
	if err != nil {
		return err
	}
	from := choice.LogSource
	_, err = fmt.Fprintf(out, "\nlog:    %s; %s\ntables: %s\n%s needs %s, and %s are free\n", from.Root, choice.Why,
		choice.TableSource.Root, target, human.Size(plan.NeededBytes), human.Size(plan.FreeBytes))
	if err != nil || dryRun {
		return err
	}
	p, began := &printer{out: out, term: term}, time.Now()
	said := began
	r, err := plan.Run(ctx, func(offset int64) {
		if p.progress(offset, from.FirstOffset, from.EndOffset); term == nil && time.Since(said) > 10*time.Second {
			said = time.Now()
			_, _ = fmt.Fprintf(out, "copied %s of %s\n",
				human.Size(offset-from.FirstOffset), human.Size(from.EndOffset-from.FirstOffset)) // for people only
		}
	})
	if p.clear(); err != nil {
		return fmt.Errorf("the import into %s is not finished: %w", target, err)
	}
	_, err = out.Write(importSummary(r, target, time.Since(began)))
	return err
}

func memberTable(members []*dledger.Member) []byte {
	var text bytes.Buffer
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(table, "FOLDER\tTERM\tLAST ENTRY\tCOMMITTED\tLOG OFFSETS") // a buffer takes all
	for _, m := range members {
		_, _ = fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%d to %d\n",
			m.Root, m.LastEntry.Term, m.LastEntry.Index, m.CommittedIndex, m.FirstOffset, m.EndOffset)
	}
	_ = table.Flush()
	return text.Bytes()
}

func importSummary(r dledger.Report, target string, took time.Duration) (text []byte) {
	for _, w := range r.Warnings {
		text = fmt.Appendln(text, "warning:", w)
	}
	return fmt.Appendf(text, "IMPORTED: %s: log %d to %d, %d records; %d queues compared; %d warnings (%v)\n"+
		"Start the first node of the group on this folder, and the others on empty ones.\n",
		target, r.FirstOffset, r.EndOffset, r.Records, r.Queues, len(r.Warnings), took.Round(time.Millisecond))
}
