package entrylog

import (
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/tandemlog/tandem/pkg/ieeecrc"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/meta"
)

// committedFile has the last committed entry: index i64, term i64, CRC-32 of both.
const (
	committedFile = meta.Dir + "/committed"
	committedSize = 20
)

// NoteCommitted notes the commit index beside the checkpoints, for the next start after the end of the process alone: it is not synced.
// Without it that start would let a leader truncate what was committed since the last checkpoint. A note that cannot be written is
// left out.
func (l *Log) NoteCommitted(i raft.Index) {
	u, ok, err := l.unit(i)
	if err != nil || !ok {
		return
	}
	if l.note == nil {
		if l.note, err = l.fsys.OpenFile(path(l.root, committedFile), os.O_RDWR|os.O_CREATE, vfs.FileMode); err != nil {
			l.note = nil
			return
		}
	}
	var b [committedSize]byte
	binary.BigEndian.PutUint64(b[:], uint64(i))
	binary.BigEndian.PutUint64(b[8:], uint64(u.Term))
	binary.BigEndian.PutUint32(b[16:], ieeecrc.Sum(b[:16]))
	_, _ = l.note.WriteAt(b[:], 0) // the last checkpoint has an older one
}

// noted returns the commit index of the note. It counts where the log has that very entry: all before it is then committed, too,
// whoever had the folder since.
func (l *Log) noted() (raft.Index, error) {
	f, err := l.fsys.OpenFile(path(l.root, committedFile), os.O_RDONLY|vfs.Brief, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return raft.NoIndex, nil
	}
	if err != nil {
		return raft.NoIndex, err
	}
	var b [committedSize]byte
	n, err := f.ReadAt(b[:], 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return raft.NoIndex, err
	}
	i, t := raft.Index(binary.BigEndian.Uint64(b[:])), raft.Term(binary.BigEndian.Uint64(b[8:]))
	if n < committedSize || binary.BigEndian.Uint32(b[16:]) != ieeecrc.Sum(b[:16]) || i <= l.known.Base.Index || i > l.end.Index {
		return raft.NoIndex, nil // a power loss tore it, or the entries behind it are gone
	}
	u, ok, err := l.unit(i)
	if err != nil || !ok || u.Term != t {
		return raft.NoIndex, err
	}
	return i, nil
}
