package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/shape"
)

// kindFiles are RocketMQ's files, in the order of the tables' numbers.
var kindFiles = []string{"topics.json", "consumerOffset.json", "delayOffset.json", "subscriptionGroup.json"}

// exportFlags are the flags of config export.
type exportFlags struct {
	node, dir, file string
	tables          []string
	force           bool
}

func (a *app) configExportCommand() *cobra.Command {
	var f exportFlags
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Export topics, consumer groups and offsets as RocketMQ's files, or as one JSON object",
		Long: "Export the topics, consumer groups and offsets of the master, or of the node that --node names.\n\n" +
			"With --dir, the command writes the files that a RocketMQ broker keeps in its folder store/config,\n" +
			"and a broker can start with them. Without --dir, it writes one JSON object, whose keys are the names\n" +
			"of these files, to stdout or to --file. `tandemctl config import` accepts both forms.",
		Example: "  tandemctl config export --dir ./tables\n" +
			"  tandemctl config export --tables topics | jq '.[\"topics.json\"].topicConfigTable | keys'\n" +
			"  tandemctl config export --node 10.0.0.2:10921 --file slave.json",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.configExport(cmd.Context(), &f) },
	}
	cmd.Flags().StringVar(&f.node, "node", "", "`address` of the node to export from; the default is the master")
	cmd.Flags().StringVar(&f.dir, "dir", "",
		"write RocketMQ's files into this `folder`, which is created if it is missing")
	cmd.Flags().StringVarP(&f.file, "file", "f", "", "write one JSON object to this new `file`")
	cmd.Flags().BoolVar(&f.force, "force", false, "overwrite existing files")
	cmd.MarkFlagsMutuallyExclusive("dir", "file")
	kindsFlag(cmd, &f.tables)
	return cmd
}

func (a *app) configExport(ctx context.Context, f *exportFlags) error {
	kinds, err := kindsOf(f.tables)
	if err != nil {
		return err
	}
	return a.withConfig(ctx, f.node, func(c *config.Client) error {
		node := f.node
		if node == "" {
			if node, err = c.FindMaster(ctx); err != nil {
				return err
			}
		}
		admin, err := c.Admin(node)
		if err != nil {
			return wrapUsage(err)
		}
		files, err := admin.Export(ctx, kinds...)
		if err != nil {
			return err
		}
		if f.dir != "" {
			return a.writeFiles(f, files)
		}
		one, err := oneJSON(files)
		if err != nil {
			return err
		}
		return a.save(f.file, f.force, "", bytes.NewReader(one).WriteTo)
	})
}

// writeFiles writes the files that RocketMQ has, none where one of them exists already.
func (a *app) writeFiles(f *exportFlags, files []*config.File) error {
	if err := os.MkdirAll(f.dir, vfs.PrivateDirMode); err != nil {
		return &usageError{fmt.Errorf("cannot make the folder of --dir: %w", err)}
	}
	for _, file := range files {
		if _, err := os.Lstat(filepath.Join(f.dir, file.Name)); err == nil && !f.force {
			return usagef("%s exists; write over it with --force", filepath.Join(f.dir, file.Name))
		}
	}
	for _, file := range files {
		if filepath.Base(file.Name) != file.Name {
			return fmt.Errorf("the node sent the invalid file name %q", file.Name)
		}
		if err := a.save(filepath.Join(f.dir, file.Name), f.force, "", bytes.NewReader(file.Data).WriteTo); err != nil {
			return err
		}
	}
	return nil
}

// oneJSON joins files into one object, by name.
func oneJSON(files []*config.File) ([]byte, error) {
	all := map[string]json.RawMessage{}
	for _, f := range files {
		all[f.Name] = quoteKeys(f.Data)
	}
	b, err := json.MarshalIndent(all, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("the node sent invalid JSON: %w", err)
	}
	return append(b, '\n'), nil
}

// textOrKey matches a JSON string, or a bare integer key with what precedes it.
var textOrKey = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|([{,]\s*)(-?\d+)(\s*:)`)

// quoteKeys puts quotes around the bare integer keys that RocketMQ writes ({0:5}).
func quoteKeys(data []byte) []byte {
	return textOrKey.ReplaceAllFunc(data, func(found []byte) []byte {
		if found[0] == '"' {
			return found
		}
		return textOrKey.ReplaceAll(found, []byte(`$1"$2"$3`))
	})
}

// importFlags are the flags of config import.
type importFlags struct {
	node                 string
	replace, dryRun, yes bool
}

func (a *app) configImportCommand() *cobra.Command {
	var f importFlags
	cmd := &cobra.Command{
		Use:   "import PATH...",
		Short: "Import topics, consumer groups and offsets from RocketMQ's files or from an export",
		Long: "Import tables into the master. The source is a folder with RocketMQ's files (store/config of a\n" +
			"broker), single files of that folder under any name, or the JSON that export has written. The\n" +
			"command shows what would change, and asks for confirmation.\n\n" +
			"Topics and consumer groups are added, or replace the entries of the same name. Offsets only grow.\n" +
			"With --replace a table becomes equal to the file: entries that the file lacks are deleted, and\n" +
			"offsets can go down. That also ends the state BROKEN of a table. A topic that is deleted in this\n" +
			"way keeps its messages, until `tandemctl topic delete`.\n\n" +
			"An impossible value, such as -5 queues, is refused with its file, entry and field. Nothing is\n" +
			"imported then. Other values that `topic create` or `group create` would refuse are imported, and\n" +
			"each gets a warning. An offset beyond the end of its queue would skip messages, so that queue keeps\n" +
			"its present offset, or else begins at its first message.",
		Example: "  tandemctl config import /opt/rocketmq/store/config --dry-run\n" +
			"  tandemctl config import topics.json subscriptionGroup.json\n" +
			"  tandemctl config import backup.json --replace --yes",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usagef("%s takes a folder or files: %s ./tables", cmd.CommandPath(), cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return a.configImport(cmd.Context(), &f, args) },
	}
	cmd.Flags().StringVar(&f.node, "node", "",
		"`address` of the node to import into; the default is the master, or else the first node of --addr")
	cmd.Flags().BoolVar(&f.replace, "replace", false,
		"replace the tables with the files, and delete the entries that the files lack")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only show what would change")
	yesFlag(cmd, &f.yes)
	return cmd
}

func (a *app) configImport(ctx context.Context, f *importFlags, paths []string) error {
	files, err := readFiles(paths)
	if err != nil {
		return err
	}
	return a.withConfig(ctx, f.node, func(c *config.Client) error {
		node := f.node
		if node == "" {
			node, _ = c.FindMaster(ctx) // a node whose table is broken is none, and may take it nevertheless: it says so itself
		}
		admin, err := c.Admin(node)
		if err != nil {
			return wrapUsage(err)
		}
		return a.previewed(f.dryRun, f.yes, "Import that into "+admin.Address()+"?", func(w io.Writer, dry bool) error {
			results, err := admin.Import(ctx, files, f.replace, dry)
			if err != nil {
				return wrapUsage(err)
			}
			return a.showImport(w, results)
		})
	})
}

// readFiles reads what the paths name, each table once.
func readFiles(paths []string) ([]*config.File, error) {
	var files []*config.File
	for _, path := range paths {
		some, err := readPath(path)
		if err != nil {
			return nil, err
		}
		for _, f := range some {
			if slices.ContainsFunc(files, func(g *config.File) bool { return g.Kind == f.Kind }) {
				return nil, usagef("%s is given twice", f.Name)
			}
			files = append(files, f)
		}
	}
	slices.SortFunc(files, func(a, b *config.File) int { return cmp.Compare(a.Kind, b.Kind) })
	return files, nil
}

// readPath reads a folder of RocketMQ's files, one of them, or an export's JSON.
func readPath(path string) ([]*config.File, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, &usageError{fmt.Errorf("cannot read the tables: %w", err)}
	}
	names := []string{path}
	if info.IsDir() {
		names = nil
		for _, name := range kindFiles {
			if name == "consumerOffset.json" {
				name = shape.OffsetsFile(vfs.OS(), path)
			}
			if _, err := os.Stat(filepath.Join(path, name)); !errors.Is(err, os.ErrNotExist) {
				names = append(names, filepath.Join(path, name))
			}
		}
		if len(names) == 0 {
			return nil, usagef("%s contains none of the files %s", path, strings.Join(kindFiles, ", "))
		}
	}
	var files []*config.File
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			return nil, &usageError{fmt.Errorf("cannot read the tables: %w", err)}
		}
		some, err := tablesIn(name, data)
		if err != nil {
			return nil, err
		}
		files = append(files, some...)
	}
	return files, nil
}

// showImport writes what an import does to each table.
func (a *app) showImport(w io.Writer, results []*config.ImportResult) error {
	l := a.listing(w, "TABLE", "ADDED", "CHANGED", "DELETED", "UNCHANGED", "KEPT HIGHER")
	for _, r := range results {
		l.add(r, human.Table(r.GetKind()), itoa(r.GetAdded()), itoa(r.GetChanged()), itoa(r.GetDeleted()),
			itoa(r.GetUnchanged()), itoa(r.GetKept()))
	}
	err := l.end("", nil)
	for _, r := range results {
		if n := r.GetLowered(); n > 0 {
			sayf(a.errOut, "tandemctl: warning: %s: lowered %s beyond the end of a queue; such a queue keeps "+
				"its present offset, or else begins at its first message\n",
				human.Table(r.GetKind()), human.Plural(int(n), "offset"))
		}
		for _, warning := range r.GetWarnings() {
			sayf(a.errOut, "tandemctl: warning: %s\n", warning)
		}
	}
	return err
}
