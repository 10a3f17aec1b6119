package disk

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry/journal"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// Errors of the disk; a failed sync is journal.ErrFault.
var (
	// ErrBroken: neither copy of a table could be read, or its journal has a hole.
	ErrBroken = errdefs.New(errdefs.DataLoss, "TABLE_BROKEN", "the table on the disk is not complete").
			WithRemedy("let this node follow one that has the table, or import it")
	// ErrShape: a file that a newer version may have written.
	ErrShape = errdefs.New(errdefs.FailedPrecondition, "FILE_OF_UNKNOWN_SHAPE", "the file is JSON, but not a table of the known shape").
			WithRemedy("start the version that wrote it, or move the file away and let this node follow one that has the table")
)

// OwnDir is the folder for the files that RocketMQ does not have. It lies in the folder of the JSON files.
const OwnDir = "tandem"

// TableFiles keeps the files of one table. Only WriteTemp and WriteLMQCopy may be called concurrently with other
// methods.
type TableFiles struct {
	fsys vfs.FS
	dir  string
	kind entry.Kind

	writesLMQCopy    atomic.Bool  // the table is also written for a broker with enableLmq
	lmqCopySize      atomic.Int64 // the size of the last such file
	wasRocketMQSlave bool         // a RocketMQ broker that had the folder was a slave

	journal                 *journal.Journal
	tableInFile             *table.Table // the table in the JSON file, or nil if that is unknown
	jsonFileReadable        bool         // the JSON file is there and can be read: it may become the backup
	firstSegmentAfterFile   int64        // the first segment after the JSON file; 0: none yet
	firstSegmentAfterBackup int64        // the first segment after the backup, or 0 without a backup
	segmentBaseTable        *table.Table // the table with which the current segment begins
	currentSegmentNumber    int64        // the number of the current segment
}

// CurrentSegmentSize returns the bytes of the journal that lie after the file.
func (d *TableFiles) CurrentSegmentSize() int64 { return d.journal.CurrentSegmentSize() }

// Close closes the journal.
func (d *TableFiles) Close() error { return d.journal.Close() }

// AppendToJournal writes the delta from start to next into the journal. If all is set, it writes the whole table.
func (d *TableFiles) AppendToJournal(start, next *table.Table, all bool) error {
	delta, ok := next.DeltaSince(start.Version())
	if !ok || all || next.Version() == start.Version() {
		delta = next.FullDelta()
	}
	if !d.journal.HasOpenSegment() {
		if err := d.RotateJournalFor(start); err != nil {
			return err
		}
	}
	return d.journal.Append(appendDelta(nil, delta))
}

// NeedsSave reports whether t differs from the table in the JSON file.
func (d *TableFiles) NeedsSave(t *table.Table) bool {
	return d.tableInFile == nil || d.tableInFile.Version() != t.Version() ||
		d.tableInFile.ContentHash() != t.ContentHash()
}

// RotateJournalFor starts the journal segment that follows a JSON file with t. Changes may be recorded until and after
// FinishSave.
func (d *TableFiles) RotateJournalFor(t *table.Table) error {
	if d.segmentBaseTable == t {
		return nil
	}
	number, err := d.journal.Rotate(appendSegmentBase(nil, t))
	if err != nil {
		return err
	}
	d.segmentBaseTable, d.currentSegmentNumber = t, number
	d.firstSegmentAfterFile = cmp.Or(d.firstSegmentAfterFile, number)
	return nil
}

// WriteTemp writes the file under its temporary name, durably.
func (d *TableFiles) WriteTemp(data []byte) error {
	tmp := d.path(".tmp")
	f, err := d.fsys.OpenFile(tmp, os.O_RDWR|os.O_CREATE|os.O_TRUNC|vfs.Brief, vfs.FileMode)
	if err != nil {
		return fmt.Errorf("write table: %w", err)
	}
	if _, err := f.WriteAt(data, 0); err != nil {
		return fmt.Errorf("write table: %w", errors.Join(err, f.Close(), d.fsys.Remove(tmp)))
	}
	if err := f.Sync(); err != nil {
		return journal.ErrFault.With("file", d.kind.FileName()).Wrap(errors.Join(err, f.Close()))
	}
	if err := f.Close(); err != nil {
		return fmt.Errorf("write table: %w", err)
	}
	return nil
}

func (d *TableFiles) path(suffix string) string {
	return filepath.Join(d.dir, d.kind.FileName()+suffix)
}

// FinishSave renames the JSON file to its backup, and the temporary file, which has t, to the JSON file. Between the
// two renames only the backup exists, and the journal continues from it.
func (d *TableFiles) FinishSave(t *table.Table) error {
	file := d.path("")
	if d.jsonFileReadable {
		// A file that is gone was renamed by a try that was reported as failed.
		if err := d.fsys.Rename(file, file+backupSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("replace table: %w", err)
		}
		d.jsonFileReadable = false
		d.firstSegmentAfterBackup = d.firstSegmentAfterFile
	} else if err := d.fsys.Rename(file, file+".broken"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("replace table: %w", err)
	}
	d.tableInFile = nil
	if err := d.fsys.Rename(file+".tmp", file); err != nil {
		return fmt.Errorf("replace table: %w", err)
	}
	if err := d.fsys.SyncDir(d.dir); err != nil {
		return journal.ErrFault.With("file", d.kind.FileName()).Wrap(err)
	}
	d.jsonFileReadable, d.tableInFile, d.firstSegmentAfterFile = true, t, d.currentSegmentNumber
	keep := d.firstSegmentAfterFile
	if d.firstSegmentAfterBackup > 0 {
		keep = d.firstSegmentAfterBackup
	}
	return d.journal.RemoveSegmentsBelow(keep)
}
