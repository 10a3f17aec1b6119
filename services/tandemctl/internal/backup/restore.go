package backup

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/archive/newfolder"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Errors of Check and Restore.
var (
	ErrDamaged = errdefs.New(errdefs.DataLoss, "BACKUP_DAMAGED", "the file is not a complete backup").
			WithRemedy("use a file as `tandemctl backup` wrote it; unpack it first if it was compressed")
	ErrNotEmpty = newfolder.ErrNotEmpty
)

// maxSmall bounds the entries that are held in memory: the manifest and a table.
const maxSmall = 1 << 30

// Check reads an archive to its end, and compares its checksums. Records that were damaged before the backup are no
// error, here and in Restore: the manifest names them.
func Check(r io.Reader) (*Manifest, error) {
	return read(r, func(_ string, _ int64, data io.Reader) error {
		_, err := io.Copy(io.Discard, data)
		return err
	})
}

// Restore makes dir the folder of a node with the content of an archive. The folder must be empty or missing, or have
// only what an interrupted Restore has left. After an error in the archive dir is empty. skipOlder gives up the
// messages that only object storage has.
func Restore(r io.Reader, dir string, skipOlder bool) (m *Manifest, err error) {
	disk, stage := vfs.OS(), filepath.Join(dir, staging)
	lock, err := lockStaging(disk, dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, endStaging(disk, dir, lock, err == nil)) }()
	if err := beginStaging(disk, dir); err != nil {
		return nil, err
	}
	m, err = read(r, func(name string, size int64, data io.Reader) error {
		return writeFile(filepath.Join(stage, name), size, data)
	})
	if err != nil {
		return nil, err
	}
	if err := newfolder.WriteStarts(disk, stage, m.First, m.Starts); err != nil {
		return nil, err
	}
	if err := writeConsumers(disk, stage, m); err != nil {
		return nil, err
	}
	if err := writeAccounts(disk, stage, m); err != nil {
		return nil, err
	}
	if skipOlder {
		m.Older = nil
	} else if err := writeOlder(disk, stage, m); err != nil {
		return nil, err
	}
	if m.SharedRoutes {
		if err := durable.WriteFile(disk, filepath.Join(stage, epochs.SharedRoutesFile), nil); err != nil {
			return nil, err
		}
	}
	for _, name := range stagedFolders {
		from := filepath.Join(stage, name)
		if err := errors.Join(disk.SyncDir(from), disk.Rename(from, filepath.Join(dir, name))); err != nil {
			return nil, err
		}
	}
	return m, nil
}

func writeConsumers(disk vfs.FS, dir string, m *Manifest) error {
	name := filepath.Join(dir, newfolder.ConsumersFile)
	if err := durable.MkdirAll(disk, filepath.Dir(name)); err != nil {
		return err
	}
	return durable.WriteFile(disk, name, newfolder.Consumers{Time: m.Time.UnixMilli(), Progress: m.progress}.Encode())
}

// writeFile makes a durable file of that size, with zeros after data.
func writeFile(name string, size int64, data io.Reader) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, vfs.FileMode)
	if err != nil {
		return err
	}
	if _, err = io.Copy(f, data); err == nil {
		err = errors.Join(f.Truncate(size), f.Sync())
	}
	return errors.Join(err, f.Close())
}

// read calls save with each file of a node's folder. Names are the expected ones, never the archive's.
func read(r io.Reader, save func(name string, size int64, data io.Reader) error) (*Manifest, error) {
	in := &entries{tar: tar.NewReader(r)}
	m, err := in.manifest()
	if err != nil {
		return nil, err
	}
	for _, table := range newfolder.Tables {
		name := tablesDir + "/" + table
		data, err := in.small(name)
		if err != nil {
			return nil, err
		}
		data = newfolder.Table(data)
		if err := save(name, int64(len(data)), bytes.NewReader(data)); err != nil {
			return nil, err
		}
	}
	for at := m.First; at < m.End; at += m.FileSize {
		name, size := m.logFile(at)
		records := m.checker(at, io.Discard, func(offset int64) bool {
			m.Damaged.add(offset)
			return true
		})
		checkAndSave := func(data io.Reader) error { return save(name, m.FileSize, io.TeeReader(data, records)) }
		if err := in.next(name, size, size, checkAndSave); err != nil {
			return nil, err
		}
	}
	want := in.sums
	sums, err := in.small(sumsName)
	if err != nil {
		return nil, err
	}
	for _, line := range want {
		var ok bool
		if sums, ok = bytes.CutPrefix(sums, []byte(line)); !ok {
			return nil, ErrDamaged.WithMsg("the checksum of %s does not match", strings.Fields(line)[1])
		}
	}
	return m, nil
}

// entries reads an archive, and notes the checksums of what it has read.
type entries struct {
	tar  *tar.Reader
	sums []string
}

func (in *entries) manifest() (*Manifest, error) {
	text, err := in.small(manifestName)
	if err != nil {
		return nil, err
	}
	m := &Manifest{}
	stored := storedManifest{Manifest: m}
	switch err := json.Unmarshal(text, &stored); {
	case err != nil:
		return nil, ErrDamaged.With("entry", manifestName).Wrap(err)
	case m.Format != format:
		return nil, ErrDamaged.WithMsg("the backup has format %d, not %d", m.Format, format).
			WithRemedy("use the tandemctl that wrote it, or a newer one")
	case m.First < 0 || m.End < m.First || m.End > 1<<60 || m.End > m.First && (m.FileSize < 1 || m.FileSize > 1<<40):
		return nil, ErrDamaged.WithMsg("%s has impossible offsets or an impossible file size", manifestName)
	}
	m.progress, m.pastKnown, m.accounts = stored.Progress, stored.PastKnown, stored.Rights
	if _, err := m.accountsFile(); err != nil {
		return nil, err
	}
	if _, err := parents.Parse(m.Older); m.Older != nil && err != nil {
		return nil, ErrDamaged.WithMsg("%s has a damaged list of archives", manifestName)
	}
	m.Damaged, m.Replaced = Places{}, Places{} // Only the log itself says where it is damaged.
	return m, nil
}

func (in *entries) small(name string) (data []byte, err error) {
	err = in.next(name, 0, maxSmall, func(r io.Reader) (err error) {
		data, err = io.ReadAll(r)
		return err
	})
	return data, err
}

// next has use read all of the next entry, which must have this name and a size within the bounds.
func (in *entries) next(name string, least, most int64, use func(io.Reader) error) error {
	h, err := in.tar.Next()
	switch {
	case err != nil:
		return ErrDamaged.With("lacks", name).Wrap(err)
	case h.Name != name || h.Size < least || h.Size > most:
		return ErrDamaged.WithMsg("the backup has the entry %.80q of %d bytes, but %s was expected",
			h.Name, h.Size, name)
	}
	sum := sha256.New()
	if err = use(io.TeeReader(in.tar, sum)); errors.Is(err, io.ErrUnexpectedEOF) {
		return ErrDamaged.WithMsg("the backup ends within %s", name)
	}
	in.sums = append(in.sums, sumLine(sum.Sum(nil), name))
	return err
}
