package summary

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// RecreatedFile lists the queues that have begun again at queue offset 0, in the format of a summary. Min and Max of
// each are the log offset of the record with which it last did so. The file can be built from the log.
const RecreatedFile = "tandem/recreated"

// LoadRecreated is Load for RecreatedFile. Its backup lacks a queue, so it does not count: the error is
// durable.ErrCorrupt then.
func LoadRecreated(fsys vfs.FS, root string) (*Summary, error) {
	data, source, err := durable.ReadChecked(fsys, filepath.Join(root, RecreatedFile))
	if err == nil && source == durable.Backup {
		err = durable.ErrCorrupt
	}
	if err != nil {
		return nil, fmt.Errorf("read list of recreated queues: %w", err)
	}
	return Decode(data)
}

// SaveRecreated is Save for RecreatedFile. Without a queue it removes the file.
func (s *Summary) SaveRecreated(fsys vfs.FS, root string) error {
	if len(s.Queues) == 0 {
		return remove(fsys, filepath.Join(root, RecreatedFile))
	}
	return s.save(fsys, filepath.Join(root, RecreatedFile))
}

// Covers reports whether the summary was written after all queues in the list from RecreatedFile had begun again.
// If not, it describes files that were removed since. s may be nil.
func (s *Summary) Covers(recreated *Summary) bool {
	if s == nil {
		return false
	}
	return !slices.ContainsFunc(recreated.Queues, func(e Extent) bool { return e.Min >= s.Dispatched })
}

// Remove removes the summary and then RecreatedFile, durably: the summary must never be there without it.
func Remove(fsys vfs.FS, root string) error {
	if err := remove(fsys, name(root)); err != nil {
		return err
	}
	return remove(fsys, filepath.Join(root, RecreatedFile))
}

// remove removes a file durably, and its backup before it, which would take its place.
func remove(fsys vfs.FS, file string) error {
	if err := durable.RemoveNote(fsys, file+".bak"); err != nil {
		return err
	}
	return durable.RemoveNote(fsys, file)
}
