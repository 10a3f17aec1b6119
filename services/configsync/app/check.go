package app

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/epochfile"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry/disk"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/process/checkargs"
	"github.com/tandemlog/tandem/services/internal/shape"
)

// CheckCommand returns the command that checks the tables of a stopped node, for a program that offers it by this name.
func CheckCommand(program, name string) service.Command[Config] {
	return service.Command[Config]{
		Name: name, Args: checkargs.Usage,
		Summary: "Checks the topics, consumer groups and offsets of a stopped node or RocketMQ broker, and changes " +
			"nothing. DIR is the data directory, by default the configured one. With -json, each finding is a line " +
			"of JSON.",
		Run: func(_ context.Context, c *Config, args []string, out io.Writer) error {
			dir, asJSON, err := checkargs.Read(program, name, checkUsage, c.StorePathRootDir, args, out)
			if err != nil {
				return err
			}
			return runCheck(vfs.OS(), dir, asJSON, out)
		},
	}
}

var errDamaged = errdefs.New(errdefs.DataLoss, "DAMAGED", "tables are broken").
	WithRemedy("start the node beside one that has them: it asks its peers; or import them with `tandemctl config import --replace`")

var errNoTables = errdefs.New(errdefs.InvalidArgument, "NO_TABLES", "the folder holds no tables").
	WithRemedy("name the folder that has config/ in it (storePathRootDir); a node that never ran has none yet")

const checkUsage = `Checks the tables in DIR (default: storePathRootDir) of a stopped config sync node or RocketMQ broker and changes nothing.
-json writes one JSON object a line. Exit code: 0 complete; 1 broken; 2 the command line is wrong, or DIR holds no tables;
3 they were not checked: the folder cannot be read, or has a form that the next start refuses.`

// runCheck checks the tables in dir.
func runCheck(fsys vfs.FS, dir string, asJSON bool, out io.Writer) error {
	if info, err := fsys.Stat(dir); err != nil || !info.Dir {
		return errdefs.Invalid("check", "%s is no folder that can be read", dir)
	}
	if filepath.Base(dir) == configDir {
		dir = filepath.Dir(dir)
	}
	folder, err := shape.Tables(fsys, dir)
	if err == nil {
		err = folder.Check(out, dir, asJSON, errNoTables)
	}
	if err != nil {
		return err
	}
	dir = filepath.Join(dir, configDir)
	var found []disk.Inspection
	files, damages := 0, 0
	for _, k := range entry.Kinds() {
		in, err := disk.Inspect(fsys, dir, k)
		if err != nil {
			return err
		}
		found, files = append(found, in), files+len(in.Files)
		if in.BrokenErr != nil {
			damages++
		}
	}
	if files+damages == 0 {
		return errNoTables.With("folder", dir)
	}
	for i := range found {
		if err := report(out, asJSON, &found[i]); err != nil {
			return err
		}
	}
	if damages > 0 {
		return errDamaged.With("tables", damages)
	}
	if _, err = epochfile.OpenPromisedEpoch(fsys, filepath.Join(dir, disk.OwnDir)); err != nil { // the node does not start on a broken one
		return err
	}
	if v := folder.Form().Verdict(); v != "" && !asJSON {
		_, err = fmt.Fprintf(out, "TAKEN   %s%s\n", dir, v)
	}
	return err
}

// checkLine is the line of JSON about one table.
type checkLine struct {
	Kind     string      `json:"kind"`
	Complete bool        `json:"whole"`
	Why      string      `json:"why,omitempty"`
	Source   string      `json:"source"`
	Entries  int         `json:"entries"`
	Version  string      `json:"version"`
	Foreign  bool        `json:"foreign,omitempty"`
	Note     string      `json:"note,omitempty"`
	Files    []fileState `json:"files,omitempty"`
}

type fileState struct {
	File    string `json:"file"`
	Role    string `json:"role"`
	Entries int    `json:"entries"`
	Version string `json:"version"`
	Torn    bool   `json:"torn,omitempty"`
	Error   string `json:"error,omitempty"`
}

// report writes what was found of one table.
func report(out io.Writer, asJSON bool, in *disk.Inspection) error {
	l := checkLine{
		Kind: in.Kind.String(), Complete: in.BrokenErr == nil, Source: in.LoadedFrom.String(), Entries: in.EntryCount, Version: in.Version.String(), Foreign: in.WrittenExternally,
	}
	l.Note = in.LMQOutcome.String()
	if in.BrokenErr != nil {
		l.Why = in.BrokenErr.Error()
	}
	for _, f := range in.Files {
		state := fileState{
			File: f.RelativePath, Role: f.FileType, Entries: f.EntryCount, Version: f.Version.String(),
			Torn: f.HasTornTail,
		}
		if f.Err != nil {
			state.Error = f.Err.Error()
		}
		l.Files = append(l.Files, state)
	}
	if asJSON {
		return json.NewEncoder(out).Encode(l)
	}
	return l.write(out)
}

func (l *checkLine) write(out io.Writer) error {
	word, tail := "SOUND", ""
	if !l.Complete {
		word, tail = "BROKEN", ": "+l.Why
	}
	if l.Foreign {
		tail += ", another program has written it since"
	}
	if l.Note != "" {
		tail += "; " + l.Note
	}
	_, err := fmt.Fprintf(out, "%-6s  %s: %d entries, version %s, from %s%s\n", word, l.Kind, l.Entries, l.Version, l.Source, tail)
	for _, f := range l.Files {
		note := ""
		switch {
		case f.Error != "":
			note = ": " + f.Error
		case f.Torn:
			note = ", its last change was never finished and is left out"
		}
		if err == nil {
			_, err = fmt.Fprintf(out, "        %s %s: %d entries, version %s%s\n", f.Role, f.File, f.Entries, f.Version, note)
		}
	}
	return err
}
