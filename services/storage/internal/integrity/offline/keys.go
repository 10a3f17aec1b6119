package offline

import (
	"context"
	"fmt"
	"slices"

	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/keyindex"
)

// checkKeyIndex compares the key index with the log. It skips a folder with other damage, as it would only report the
// consequences.
func (f *folderChecker) checkKeyIndex(ctx context.Context) error {
	if f.log.fileCount == 0 || f.report.DamageCount > 0 || !keyindex.Exists(f.fsys, f.root) {
		return nil
	}
	log := &logViewer{logFiles: f.log, read: func(p []byte, at int64) error { return f.log.ReadAt(ctx, p, at) }}
	x, err := keyindex.Check(ctx, f.fsys, f.root, derived.Records{Viewer: log, End: func() int64 { return f.report.End }})
	switch {
	case err != nil:
		return fmt.Errorf("check key index: %w", err)
	case x.File == "":
		return nil
	case x.Damaged && f.report.CleanStop:
		return f.reportDamage(x.File, "searches by key may miss messages from offset %d on: "+
			"remove this file, and the next start builds it from the log", x.Offset)
	}
	return f.reportHarmless(x.File, "the key index does not match the log from offset %d on: the next start builds it from there",
		x.Offset)
}

// logViewer is a derived.Viewer with one view at a time.
type logViewer struct {
	*logFiles
	read func(p []byte, offset int64) error
	buf  []byte
}

func (l *logViewer) FirstOffset() int64 { return l.firstOffset }

func (l *logViewer) View(offset int64, limit int) ([]byte, func(), error) {
	l.buf = slices.Grow(l.buf[:0], limit)[:limit]
	return l.buf, func() {}, l.read(l.buf, offset)
}
