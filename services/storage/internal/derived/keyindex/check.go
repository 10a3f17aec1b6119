package keyindex

import (
	"context"
	"math"
	"path/filepath"
	"slices"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
)

// Finding is the first place where the index and the log differ.
type Finding struct {
	File    string // below the store folder; empty: the index is complete and valid
	Offset  int64  // messages from this log offset on may not be found
	Damaged bool   // the file is not what Tandem wrote; otherwise the index is behind, or of another log
}

// Check compares all of the index with the log and changes nothing.
func Check(ctx context.Context, fsys vfs.FS, root string, log derived.Records) (Finding, error) {
	s := verifier{folder: newFolder(fsys, root), log: log, table: &table{}, budget: math.MaxInt64, compareAll: true}
	if err := s.run(ctx, Layout{}); err != nil || s.firstBadFile() == "" && !s.lacks {
		return Finding{}, err
	}
	if i := slices.IndexFunc(s.saved.Files, func(f file) bool { return f.Name == s.damaged }); i >= 0 {
		return Finding{filepath.Join(dirName, s.damaged), s.saved.Files[i].BeginOffset, true}, nil
	}
	return Finding{File: filepath.Join(dirName, s.firstBadFile()), Offset: s.resume}, nil
}
