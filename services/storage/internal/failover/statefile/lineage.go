package statefile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// name is the path of the lineage file below the folder of a storage.
const name = "tandem/lineage"

// Files are the lineage file and the state files beside it.
type Files struct {
	fsys        vfs.FS
	lineagePath string

	lineageExists, fromBackup bool
	// The last content that is known to be durable, and whether the file still holds it: after a write that failed it may
	// hold either.
	lastSaved         epoch.Lineage
	lastSavedBytes    []byte
	lastSavedIsOnDisk bool
}

// New makes the Files of the storage in the folder root.
func New(fsys vfs.FS, root string) *Files {
	return &Files{fsys: fsys, lineagePath: filepath.Join(root, filepath.FromSlash(name))}
}

// ReadLineage returns the lineage on the disk, and makes its folder. found says that there is one. backup says that it
// is the older copy, as the newest cannot be read.
func (f *Files) ReadLineage() (l epoch.Lineage, found, backup bool, err error) {
	if err := durable.MkdirAll(f.fsys, filepath.Dir(f.lineagePath)); err != nil {
		return l, false, false, fmt.Errorf("make folder of the lineage: %w", err)
	}
	return f.readLineage()
}

func (f *Files) readLineage() (l epoch.Lineage, found, backup bool, err error) {
	data, source, err := durable.ReadChecked(f.fsys, f.lineagePath)
	if errors.Is(err, fs.ErrNotExist) {
		return l, false, false, nil
	}
	if err == nil {
		err = l.UnmarshalText(data)
	} else if e := errdefs.As(err); e != nil && errors.Is(err, durable.ErrCorrupt) {
		err = e.WithRemedy("") // the remedy for a lineage is added below
	}
	if e := errdefs.As(err); e != nil && e.Remedy != "" { // The file is intact, but of another version.
		return l, false, false, e.With("file", name)
	}
	if err != nil {
		return l, false, false, epoch.ErrBadLineage.With("file", name).Wrap(err).
			WithRemedy("restore the file, or start this node as a slave in an empty folder")
	}
	f.lineageExists, f.fromBackup = true, source == durable.Backup
	f.lastSaved, f.lastSavedBytes, f.lastSavedIsOnDisk = l, data, !f.fromBackup
	return l, true, f.fromBackup, nil
}

// WriteLineage makes next durable; it writes nothing when the file has the same content. When the disk is full,
// WriteLineage also succeeds if the old content makes the next start only more careful.
func (f *Files) WriteLineage(next epoch.Lineage) error {
	err := f.writeLineage(next)
	if vfs.IsScarce(err) && f.lineageExists && !f.fromBackup && epoch.CanSkipSave(f.lastSaved, next) {
		return nil
	}
	return err
}

func (f *Files) writeLineage(next epoch.Lineage) error {
	data, err := next.MarshalText()
	if err != nil {
		return fmt.Errorf("encode lineage: %w", err)
	}
	if f.lastSavedIsOnDisk && bytes.Equal(data, f.lastSavedBytes) {
		return nil
	}
	err = durable.WriteChecked(f.fsys, f.lineagePath, data)
	// A node with a full disk still has to step down and to promise, or its peers could not take its log over. It is no
	// candidate, as it could not begin an epoch.
	if f.CanStartUnsaved(err) && next.CandidateEpoch.Number == 0 && !epoch.CanSkipSave(f.lastSaved, next) {
		err = durable.OverwriteChecked(f.fsys, f.lineagePath, data)
	}
	if err == nil {
		f.lineageExists, f.fromBackup = true, false
		f.lastSaved, f.lastSavedBytes, f.lastSavedIsOnDisk = next.Clone(), data, true
		return nil
	}
	f.lastSavedIsOnDisk = false
	return fmt.Errorf("save lineage: %w", err)
}

// CanStartUnsaved reports whether the start may go on though WriteLineage has failed with err: the disk is full, the
// old file is intact, and the next start would compute the same lineage from it.
func (f *Files) CanStartUnsaved(err error) bool {
	return vfs.IsScarce(err) && f.lineageExists && !f.fromBackup
}

// Dir returns the folder of the file. It may be called concurrently with the other methods.
func (f *Files) Dir() string { return filepath.Dir(f.lineagePath) }
