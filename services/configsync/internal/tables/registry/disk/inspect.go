package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry/journal"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/shape"
)

// FileReport is the result of reading one file.
type FileReport struct {
	RelativePath string // the path below the folder
	// FileType is "file", "backup" or "journal".
	FileType    string
	EntryCount  int           // a table's entries, or a segment's records
	Version     entry.Version // a table's version, or the last one in a segment
	Err         error         // why the file cannot be read, or nil
	HasTornTail bool          // the segment ends with a write that a crash cut off, which is no damage
}

// Inspection describes the files of one table.
type Inspection struct {
	Kind              entry.Kind
	Files             []FileReport
	EntryCount        int           // the size of the table that Open would return
	Version           entry.Version // the version of that table
	LoadedFrom        LoadSource
	WrittenExternally bool
	LMQOutcome        LMQOutcome
	BrokenErr         error // why that table would not be complete
}

// Inspect reads all files of a table, and changes nothing.
func Inspect(fsys vfs.FS, dir string, kind entry.Kind) (Inspection, error) {
	out := Inspection{Kind: kind}
	d := &TableFiles{fsys: fsys, dir: dir, kind: kind}
	files := []FileReport{
		{RelativePath: kind.FileName(), FileType: "file"},
		{RelativePath: kind.FileName() + backupSuffix, FileType: "backup"},
	}
	if lmq := shape.LightOffsetsFile; kind == entry.ConsumerOffsets {
		files = append(files, FileReport{RelativePath: lmq, FileType: "file"},
			FileReport{RelativePath: lmq + backupSuffix, FileType: "backup"})
	}
	for _, f := range files {
		t, err := d.readFile(f.RelativePath)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		f.Err = err
		if err == nil {
			f.EntryCount, f.Version = t.Len(), t.Version()
		}
		out.Files = append(out.Files, f)
	}
	_, segments, err := journal.Open(fsys, filepath.Join(dir, OwnDir), kind.String())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return out, err
	}
	for _, s := range segments {
		out.Files = append(out.Files, inspectSegment(kind, s))
	}
	l, err := d.readWithLMQ(segments)
	if err != nil {
		l = LoadResult{Table: table.New(kind), Source: NoUsableCopy, BrokenErr: err}
	}
	out.EntryCount, out.Version, out.LoadedFrom, out.WrittenExternally, out.BrokenErr = l.Table.Len(), l.Table.Version(), l.Source, l.WrittenExternally, l.BrokenErr
	out.LMQOutcome = l.LMQOutcome
	return out, nil
}

func inspectSegment(kind entry.Kind, s journal.Segment) FileReport {
	f := FileReport{RelativePath: filepath.Join(OwnDir, journal.SegmentFileName(kind.String(), s.Number)), FileType: "journal", EntryCount: len(s.Records), HasTornTail: s.HasTornTail}
	if s.Damaged {
		f.Err = ErrBroken.WithMsg("a broken record is followed by complete ones")
		return f
	}
	payload := s.BaseRecord
	if len(s.Records) > 0 {
		payload = s.Records[len(s.Records)-1]
	}
	if payload == nil {
		return f
	}
	delta, err := parseDelta(kind, payload)
	if err != nil {
		f.Err = fmt.Errorf("read segment: %w", err)
		return f
	}
	f.Version = delta.To
	return f
}
