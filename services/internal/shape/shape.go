package shape

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"syscall"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

// Folder is what was found.
type Folder struct {
	Foreign bool     // RocketMQ or DLedger wrote in it, as far as can be seen
	Own     bool     // Tandem has state of its own in it
	Notes   []string // what is served in part, and what to do when RocketMQ has the folder back
	Waiting Waiting
	// Warnings name what config/ has that Tandem does not obey.
	Warnings []string

	refusal   *errdefs.Error
	adoptable bool
}

// Err is why Tandem does not open the folder; nil: it does.
func (f *Folder) Err() error {
	if f.refusal == nil || f.Own {
		return nil
	}
	return f.refusal
}

// Adoptable is a refusal that an operator's word overrides; nil: there is none.
func (f *Folder) Adoptable() *errdefs.Error {
	if !f.adoptable || f.Own {
		return nil
	}
	return f.refusal
}

// Warning is the refusal of a folder that is opened all the same, as Tandem has used it before; nil: there is none.
func (f *Folder) Warning() *errdefs.Error {
	if !f.Own {
		return nil
	}
	return f.refusal
}

// Log logs what a user must know about a folder that is opened.
func (f *Folder) Log(log *slog.Logger) {
	if e := f.Warning(); e != nil {
		log.Warn("the folder has a form that is refused where Tandem has not used it before", slog.String("reason", e.Reason), slog.Any("error", e))
	}
	if f.Waiting.Total() > 0 {
		log.Info("messages wait in this folder; the master delivers them",
			slog.Int64("messages", f.Waiting.Total()), slog.String("of", f.Waiting.String()))
	}
	for _, warning := range f.Warnings {
		log.Warn("the folder has something that is not taken over", slog.String("what", warning))
	}
	for _, note := range f.Notes {
		log.Info("about the folder", slog.String("note", note))
	}
}

func (f *Folder) note(format string, args ...any) {
	f.Notes = append(f.Notes, fmt.Sprintf(format, args...))
}

func (f *Folder) warn(format string, args ...any) {
	f.Warnings = append(f.Warnings, fmt.Sprintf(format, args...))
}

// refuse keeps the first refusal: the steps go from the one that explains the others to those that it explains.
func (f *Folder) refuse(e *errdefs.Error, adoptable bool) {
	if f.refusal == nil && e != nil {
		f.refusal, f.adoptable = e, adoptable
	}
}

// dir is a folder that is looked at.
type dir struct {
	fsys vfs.FS
	path string
}

func (d dir) sub(name string) dir {
	return dir{d.fsys, filepath.Join(d.path, filepath.FromSlash(name))}
}

// list returns the names in the folder; none where there is no such folder.
func (d dir) list() ([]vfs.Info, error) {
	infos, err := d.fsys.ReadDir(d.path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("look at the folder: %w", err)
	}
	return infos, nil
}

// has reports whether the name is there.
func (d dir) has(name string) bool {
	_, err := d.fsys.Stat(d.sub(name).path)
	return err == nil
}

// usable reports whether each of the names in d is a folder or is not there; "" is d itself. Else it refuses, whoever has used d.
// It also refuses the folder of an unfinished import or restore.
func (f *Folder) usable(d dir, names ...string) bool {
	if d.has(ImportingFile) {
		f.refuse(ErrImportUnfinished.With("folder", d.path), false)
	}
	if d.has(RestoringFile) {
		f.refuse(ErrRestoreUnfinished.With("folder", d.path), false)
	}
	for _, name := range names {
		path := d.sub(name).path
		switch info, err := d.fsys.Stat(path); {
		case errors.Is(err, vfs.ErrLinkToNowhere):
			f.refuse(ErrNoFolder.WithMsg("%s is a link to a folder that is not there", path).
				WithRemedy("mount the disk that the link leads to, or correct the link"), false)
		case err == nil && !info.Dir:
			f.refuse(ErrNoFolder.WithMsg("%s is a file, and must be a folder", path).WithRemedy("put the folder in its place, or move the file away"), false)
		}
	}
	return f.refusal == nil
}

// read returns a small file; nil where there is none.
func (d dir) read(name string) ([]byte, error) {
	data, err := durable.ReadFile(d.fsys, d.sub(name).path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return data, err
}

// file is one of a row of files that are named after their first offset.
type file struct{ start, size int64 }

func (f file) end() int64 { return f.start + f.size }

// files lists the folder's files that are not empty, in the order of their offsets.
func (d dir) files() ([]file, error) {
	infos, err := d.list()
	if err != nil {
		return nil, err
	}
	var all []file
	for _, info := range infos {
		if start, ok := mappedfile.ParseName(info.Name); ok && !info.Dir && info.Size > 0 {
			all = append(all, file{start, info.Size})
		}
	}
	return all, nil
}

// database reports whether the folder is a RocksDB database, and whether that has data.
func (d dir) database() (is, data bool, err error) {
	infos, err := d.list()
	if err != nil {
		return false, false, err
	}
	current, manifest := false, false
	for _, info := range infos {
		matched := func(pattern string) bool {
			ok, _ := filepath.Match(pattern, info.Name) // the patterns are constants
			return ok && !info.Dir
		}
		current = current || info.Name == "CURRENT" && !info.Dir
		manifest = manifest || matched("MANIFEST-*")
		data = data || matched("*.sst") || matched("[0-9]*.log") && info.Size > 0
	}
	return current && manifest, current && manifest && data, nil
}
