package replica

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/ieeecrc"
	"github.com/tandemlog/tandem/pkg/vfs"
)

const (
	fileSuffix = ".snapshot"
	// fileMagic is "RSM" and the version of the format.
	fileMagic   = 0x52534D01
	trailerSize = 52
	bufferSize  = 256 << 10
	// syncStep is how many bytes a steppedFile flushes at a time.
	syncStep = 4 << 20
)

// trailer follows the content in a snapshot's file. A file without it is incomplete.
type trailer struct {
	Next                                  int64
	GroupID, Generation, GenerationNumber uint64
	Size                                  int64
	Sum                                   uint32
	Magic                                 uint32
}

func (t trailer) encode() []byte {
	raw, _ := binary.Append(nil, binary.BigEndian, t) // All fields have fixed sizes.
	return binary.BigEndian.AppendUint32(raw, ieeecrc.Sum(raw))
}

// snapshotFile is an open, complete snapshot.
type snapshotFile struct {
	vfs.File
	position ledger.Position // It lies directly behind the mark.
	size     int64
	sum      uint32
}

func (f *snapshotFile) mark() int64 { return f.position.Next - 1 }

func (f *snapshotFile) content() io.Reader { return io.NewSectionReader(f, 0, f.size) }

// summing adds up what is written to it, and refuses what exceeds a limit.
type summing struct {
	to          io.Writer
	size, limit int64
	sum         uint32
}

func (s *summing) Write(p []byte) (int, error) {
	if s.size += int64(len(p)); s.size > s.limit {
		return 0, ErrSnapshotTooLarge.With("limit", s.limit)
	}
	s.sum = ieeecrc.Update(s.sum, p)
	return s.to.Write(p)
}

// steppedFile flushes as it is written. One large flush at the end would hold up a ledger member on the same disk.
type steppedFile struct{ vfs.File }

func (f steppedFile) WriteAt(p []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(p, offset)
	if err == nil && offset/syncStep != (offset+int64(n))/syncStep {
		err = f.Sync()
	}
	return n, err
}

// folder holds a replica's snapshots, which are named after their marks. The files are only a cache of the log.
type folder struct {
	fs    vfs.FS
	dir   string
	limit int64
}

// lock creates the directory if it is missing, and keeps other replicas out of it.
func (d folder) lock() (io.Closer, error) {
	var lock io.Closer
	err := durable.MkdirAll(d.fs, d.dir)
	if err == nil {
		lock, err = durable.Lock(d.fs, filepath.Join(d.dir, "lock"))
	}
	if err != nil {
		return nil, fmt.Errorf("Options.Dir must be a writable directory of this replica alone: %w", err)
	}
	return lock, nil
}

func (d folder) path(mark int64) string {
	return filepath.Join(d.dir, fmt.Sprintf("%020d%s", mark, fileSuffix))
}

// marks lists the files, the newest one first.
func (d folder) marks() ([]int64, error) {
	files, err := d.fs.ReadDir(d.dir)
	var marks []int64
	for _, file := range slices.Backward(files) {
		mark, parseErr := strconv.ParseInt(strings.TrimSuffix(file.Name, fileSuffix), 10, 64)
		if parseErr == nil && filepath.Base(d.path(mark)) == file.Name {
			marks = append(marks, mark)
		}
	}
	return marks, err
}

// write makes a file of what fill writes, which it always calls once. The file is durable only after keep. If
// commands wait for it, nothing is flushed before that.
func (d folder) write(position ledger.Position, commandsWait bool, fill func(*bufio.Writer) error) (int64, error) {
	path := d.path(position.Next - 1)
	file, err := d.fs.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, vfs.PrivateFileMode)
	if err != nil {
		_ = fill(bufio.NewWriter(&summing{limit: -1})) // This writer refuses everything.
		return 0, err
	}
	if !commandsWait {
		file = steppedFile{file}
	}
	content := &summing{to: io.NewOffsetWriter(file, 0), limit: d.limit}
	buffer := bufio.NewWriterSize(content, bufferSize)
	err = fill(buffer)
	// The writer's error comes first, as a Machine may have dropped or reworded it.
	if flushErr := buffer.Flush(); flushErr != nil {
		err = flushErr
	}
	if err == nil {
		_, err = file.WriteAt(trailer{
			Next: position.Next, GroupID: position.GroupID, Generation: position.Generation,
			GenerationNumber: position.GenerationNumber, Size: content.size, Sum: content.sum, Magic: fileMagic,
		}.encode(), content.size)
	}
	if err = errors.Join(err, file.Close()); err != nil {
		_ = d.fs.Remove(path) // A file without a trailer is never used.
		return 0, err
	}
	return content.size, nil
}

// keep makes a file durable, and then removes the older ones.
func (d folder) keep(mark int64) error {
	file, err := d.fs.OpenFile(d.path(mark), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	if err := errors.Join(file.Sync(), file.Close(), d.fs.SyncDir(d.dir)); err != nil {
		return err
	}
	d.removeBefore(mark)
	return nil
}

// removeBefore ignores errors. Windows refuses while a file is read, so the next snapshot tries again.
func (d folder) removeBefore(mark int64) {
	marks, _ := d.marks()
	for _, older := range marks {
		if older < mark {
			_ = d.fs.Remove(d.path(older))
		}
	}
}

// open reads a file's trailer. It does not check the content.
func (d folder) open(mark int64) (*snapshotFile, error) {
	file, err := d.fs.OpenFile(d.path(mark), os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	var t trailer
	raw := make([]byte, trailerSize)
	size, err := file.Size()
	if err == nil && size >= trailerSize {
		_, err = file.ReadAt(raw, size-trailerSize)
	}
	_, _ = binary.Decode(raw, binary.BigEndian, &t) // The buffer is large enough.
	if err == nil && (!bytes.Equal(raw, t.encode()) || t.Magic != fileMagic || t.Size != size-trailerSize) {
		err = errDamaged.With("file", d.path(mark))
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	position := ledger.Position{
		Next: t.Next, GroupID: t.GroupID, Generation: t.Generation, GenerationNumber: t.GenerationNumber,
	}
	return &snapshotFile{File: file, position: position, size: t.Size, sum: t.Sum}, nil
}

// openChecked opens a file whose content has the right checksum.
func (d folder) openChecked(mark int64) (*snapshotFile, error) {
	file, err := d.open(mark)
	if err != nil {
		return nil, err
	}
	content := &summing{to: io.Discard, limit: file.size}
	if _, err = io.Copy(content, file.content()); err == nil && content.sum != file.sum {
		err = errDamaged.With("file", d.path(mark))
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}
