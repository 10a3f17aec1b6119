package protofile

import (
	"fmt"
	"path/filepath"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// File has a message of type M. It is not safe for concurrent use.
type File[M proto.Message] struct {
	FS   vfs.FS
	Path string
	// LastSaved is the message that was last loaded or saved, or nil. Nobody may change it.
	LastSaved M
}

// Load reads the file into an empty message. The error is fs.ErrNotExist, durable.ErrCorrupt, or the disk's.
func (f *File[M]) Load(m M) error {
	data, _, err := durable.ReadChecked(f.FS, f.Path)
	if err != nil {
		return err
	}
	if err := proto.Unmarshal(data, m); err != nil {
		return fmt.Errorf("%w: %w", durable.ErrCorrupt, err)
	}
	f.LastSaved = m
	return nil
}

// Save writes a message durably.
func (f *File[M]) Save(m M) error {
	data, err := proto.Marshal(m)
	if err == nil {
		err = durable.MkdirAll(f.FS, filepath.Dir(f.Path))
	}
	if err == nil {
		err = durable.WriteChecked(f.FS, f.Path, data)
	}
	if err == nil {
		f.LastSaved = m
	}
	return err
}
