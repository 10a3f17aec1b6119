package restore

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/newfolder"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/shape"
)

const (
	// saveEvery bounds the bytes that a killed restore copies again.
	saveEvery = 64 << 20
	lockFile  = "lock"
)

// state is the content of [shape.RestoringFile]: the folder has the bytes of this history from First up to End.
type state struct {
	Identity
	First int64 `json:"first"`
	End   int64 `json:"end"`
}

// folder is a folder that is being restored.
type folder struct {
	state
	fs       vfs.FS
	dir      string
	fileSize int64
	lock     io.Closer
	// file is the last file of the log while it is open, and saved is the End that is durable.
	file  vfs.File
	saved int64
}

// checkFolder accepts a folder that is missing or empty, or that an unfinished restore has left.
func checkFolder(fsys vfs.FS, dir string) error {
	own := []string{lockFile, shape.RestoringFile + ".tmp"}
	if _, err := fsys.Stat(filepath.Join(dir, shape.RestoringFile)); err == nil {
		own = append(own, shape.RestoringFile, newfolder.LogDir, newfolder.TablesDir, newfolder.OwnDir)
	}
	return newfolder.CheckEmpty(fsys, dir, own...)
}

// openFolder begins the restore of a point, and keeps what an earlier one has copied of its range.
func openFolder(fsys vfs.FS, dir string, id Identity, point archive.Range, fileSize int64) (*folder, error) {
	if err := durable.MkdirAll(fsys, dir); err != nil {
		return nil, err
	}
	// A killed restore may have made the folder without a sync. This user cannot have made it where it cannot read.
	if err := fsys.SyncDir(filepath.Join(dir, "..")); err != nil && !errors.Is(err, fs.ErrPermission) {
		return nil, err
	}
	lock, err := fsys.Lock(filepath.Join(dir, lockFile))
	if err != nil {
		return nil, err
	}
	f := &folder{state: state{id, point.From, point.From}, fs: fsys, dir: dir, fileSize: fileSize, lock: lock}
	if err := f.begin(point); err != nil {
		return nil, errors.Join(err, f.close())
	}
	return f, nil
}

func (f *folder) path(name string) string { return filepath.Join(f.dir, name) }

func (f *folder) begin(point archive.Range) error {
	if err := checkFolder(f.fs, f.dir); err != nil { // Another process may have used it before the lock was taken.
		return err
	}
	text, err := durable.ReadFile(f.fs, f.path(shape.RestoringFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// The bytes after the point's end are copied again, as their store times decide where the log ends.
	var old state
	if json.Unmarshal(text, &old) == nil && old.Identity == f.Identity && old.First <= f.First && f.First < old.End {
		f.End = f.present(min(old.End, point.To))
	}
	if err := f.save(); err != nil {
		return err
	}
	err = errors.Join(f.fs.RemoveAll(f.path(newfolder.TablesDir)), f.fs.RemoveAll(f.path(newfolder.OwnDir)),
		f.fs.SyncDir(f.dir), durable.MkdirAll(f.fs, f.path(newfolder.LogDir)))
	if err != nil {
		return err
	}
	files, err := f.fs.ReadDir(f.path(newfolder.LogDir))
	for _, file := range files {
		if at, bad := strconv.ParseInt(file.Name, 10, 64); bad != nil || at < f.First || at >= f.End {
			err = errors.Join(err, f.fs.Remove(filepath.Join(f.path(newfolder.LogDir), file.Name)))
		}
	}
	if err != nil || f.End > f.First && f.End%f.fileSize == 0 {
		return err
	}
	// Even an empty log gets a file, which shows its first offset and the size of its files.
	return f.openFile()
}

// present returns how far the log's files reach towards end, in case an operator has removed some to make room.
func (f *folder) present(end int64) int64 {
	for at := f.First; at < end; at += f.fileSize {
		if info, err := f.fs.Stat(f.path(newfolder.LogFile(at))); err != nil || info.Size < min(f.fileSize, end-at) {
			return at
		}
	}
	return end
}

// openFile opens the file in which the log ends, with zeros from there on.
func (f *folder) openFile() (err error) {
	used := f.End % f.fileSize
	f.file, err = f.fs.OpenFile(f.path(newfolder.LogFile(f.End-used)), os.O_RDWR|os.O_CREATE, vfs.FileMode)
	if err != nil {
		f.file = nil
		return err
	}
	if err := f.file.Truncate(used); err != nil {
		return err
	}
	return f.file.Truncate(f.fileSize)
}

func (f *folder) end() int64 { return f.End }

func (f *folder) append(data []byte) error {
	for len(data) > 0 {
		if f.file == nil {
			if err := f.openFile(); err != nil {
				return err
			}
		}
		used := f.End % f.fileSize
		n, err := f.file.WriteAt(data[:min(int64(len(data)), f.fileSize-used)], used)
		if err != nil {
			return err
		}
		data, f.End = data[n:], f.End+int64(n)
		if full := f.End%f.fileSize == 0; full || f.End-f.saved >= saveEvery {
			if err := f.save(); err != nil {
				return err
			}
			if full {
				if err := f.closeFile(); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// save makes the log durable, and then notes how far it reaches.
func (f *folder) save() error {
	if f.file != nil {
		if err := errors.Join(f.file.Sync(), f.fs.SyncDir(f.path(newfolder.LogDir))); err != nil {
			f.End = f.saved // A second sync would succeed without saving these bytes.
			return err
		}
	}
	f.saved = f.End
	text, _ := json.Marshal(f.state) // It has only texts and numbers.
	return durable.WriteFile(f.fs, f.path(shape.RestoringFile), append(text, '\n'))
}

func (f *folder) closeFile() error {
	file := f.file
	if f.file = nil; file == nil {
		return nil
	}
	return file.Close()
}

func (f *folder) close() error { return errors.Join(f.closeFile(), f.lock.Close()) }

// finish writes the other files, and lets a node start on the folder.
func (f *folder) finish(files map[string][]byte, starts []object.Start, older []parents.Parent) error {
	if err := errors.Join(f.save(), f.fs.SyncDir(f.path(newfolder.LogDir))); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := durable.MkdirAll(f.fs, filepath.Dir(f.path(name))); err != nil {
			return err
		}
		if err := durable.WriteFile(f.fs, f.path(name), files[name]); err != nil {
			return err
		}
	}
	if err := durable.MkdirAll(f.fs, f.path(newfolder.OwnDir)); err != nil {
		return err
	}
	if err := newfolder.WriteStarts(f.fs, f.dir, f.First, starts); err != nil {
		return err
	}
	if len(older) > 0 {
		if err := durable.WriteChecked(f.fs, f.path(parents.File), parents.Encode(older)); err != nil {
			return err
		}
	}
	if err := f.fs.Remove(f.path(shape.RestoringFile)); err != nil {
		return err
	}
	return f.fs.SyncDir(f.dir)
}

// filesOf returns the tables and the accounts of a point, by their names below the folder.
func filesOf(n archive.Name, p object.Point, broker string) (map[string][]byte, error) {
	damaged := object.ErrDamaged.With("object", n)
	if n.From%p.FileSize != 0 {
		return nil, damaged.WithMsg("the log of a point begins within a file")
	}
	files := map[string][]byte{}
	for _, name := range newfolder.Tables {
		if len(p.Tables[name]) == 0 {
			return nil, damaged.WithMsg("a point lacks the table %s", name)
		}
		files[newfolder.TablesDir+"/"+name] = newfolder.Table(p.Tables[name])
	}
	if len(p.Accounts) > 0 {
		file, err := newfolder.Accounts(p.Accounts, broker)
		if err != nil {
			return nil, damaged.WithMsg("the accounts of a point cannot be read")
		}
		files[newfolder.AccountsFile] = file
	}
	return files, nil
}
