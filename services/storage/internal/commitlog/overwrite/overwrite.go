package overwrite

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// IntentFile describes a repair that is under way. It is below the folder of a storage.
const IntentFile = "tandem/repair"

const keptDir = "repair"

// ErrFull says that the bytes to be replaced do not fit into the space for them. Nothing was changed.
var ErrFull = errdefs.New(errdefs.ResourceExhausted, "REPAIR_FULL", "what a repair would replace does not fit beside the log").
	WithRemedy("remove old files below repair/, or raise ha.rollbackKeep")

// Repair is one replacement: Data goes to [From, To) of the log, all in one file of it.
type Repair struct {
	From int64  `json:"from"`
	To   int64  `json:"to"`
	Kept string `json:"kept"` // name of the file with the old bytes
	Data []byte `json:"-"`
}

// IsPartlyWritten reports whether have, the bytes in r's range after a crash, can be a partial write of r: each byte is
// the old or the new one. When the old bytes are not known any more, valid records count as written by another program.
func IsPartlyWritten(fsys vfs.FS, root string, r Repair, have []byte, fileEnd int64) (bool, error) {
	old, err := durable.ReadFile(fsys, filepath.Join(root, keptDir, filepath.Base(r.Kept)))
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(old) != len(have) {
		return CheckRecords(have, r.From, fileEnd) != nil, nil
	}
	if err != nil {
		return false, fmt.Errorf("read what a repair replaced: %w", err)
	}
	for i, b := range have {
		if b != old[i] && b != r.Data[i] {
			return false, nil
		}
	}
	return true, nil
}

func intentPath(root string) string { return filepath.Join(root, filepath.FromSlash(IntentFile)) }

// WriteIntent saves r before it is applied. After vfs.ErrNoSpace no intent file exists; after any other error it may.
func WriteIntent(fsys vfs.FS, root string, r Repair) error {
	head, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode repair: %w", err)
	}
	if err := durable.WriteNote(fsys, intentPath(root), bytes.Join([][]byte{head, r.Data}, []byte("\n"))); err != nil {
		return fmt.Errorf("announce repair: %w", err)
	}
	return nil
}

// RemoveIntent removes the intent file durably.
func RemoveIntent(fsys vfs.FS, root string) error { return durable.RemoveNote(fsys, intentPath(root)) }

// Pending returns the repair that a crash interrupted, nil when there is none. The error is durable.ErrCorrupt when the
// intent file is not what was written: then it is not known what was to be replaced, and the intent file may be
// removed.
func Pending(fsys vfs.FS, root string) (*Repair, error) {
	data, source, err := durable.ReadChecked(fsys, intentPath(root))
	if errors.Is(err, fs.ErrNotExist) || err == nil && source != durable.Main { // a backup is of a repair that has ended
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read note of a repair: %w", err)
	}
	head, body, _ := bytes.Cut(data, []byte("\n"))
	r := &Repair{Data: body}
	if err := json.Unmarshal(head, r); err != nil || r.To-r.From != int64(len(body)) || r.From < 0 {
		return nil, durable.ErrCorrupt.With("file", IntentFile).Wrap(err)
	}
	return r, nil
}

// CheckRecords fails unless b, the log's bytes from offset at on, consists of valid records. At the end of the file
// there may be a blank record, or a rest that is too small for one.
func CheckRecords(b []byte, at, fileEnd int64) error {
	end := at + int64(len(b))
	for at < end {
		size, kind, err := record.Check(b, at, record.CheckOptions{CRC: true, Offset: true})
		switch {
		case err != nil:
			return err
		case kind == record.Blank && at+int64(size) != fileEnd:
			return &record.CorruptError{Offset: at, Field: "blankSize", Want: fileEnd - at, Got: int64(size)}
		case kind == record.End && (end != fileEnd || end-at >= record.BlankSize):
			return record.ErrCorrupt.With("offset", at).WithMsg("there is no record, only zeros")
		case kind == record.End:
			return nil
		}
		at += int64(size)
		b = b[size:]
	}
	return nil
}

// SavedRange is a range whose old bytes are saved in repair/<Name>.
type SavedRange struct {
	Name     string // <from>-<to>-<n>, the n-th of that range
	From, To int64
	Bytes    int64
}

// Save durably writes the bytes that are about to be replaced beside the log. It returns ErrFull if all saved ranges
// would take more than limit bytes.
func Save(fsys vfs.FS, root string, from int64, old []byte, limit int64) (SavedRange, error) {
	all, err := List(fsys, root)
	if err != nil {
		return SavedRange{}, err
	}
	k := SavedRange{From: from, To: from + int64(len(old)), Bytes: int64(len(old))}
	have, n := int64(0), 0
	for _, o := range all {
		have += o.Bytes
		if o.From == k.From && o.To == k.To {
			_, num, _ := parse(o.Name)
			n = max(n, num+1)
		}
	}
	if have+k.Bytes > limit {
		return k, ErrFull.With("need", k.Bytes).With("kept", have).With("limit", limit)
	}
	k.Name = fmt.Sprintf("%d-%d-%d", k.From, k.To, n)
	dir := filepath.Join(root, keptDir)
	if err = durable.MkdirAll(fsys, dir); err == nil {
		err = durable.WriteFile(fsys, filepath.Join(dir, k.Name), old)
	}
	if err != nil {
		return k, fmt.Errorf("keep [%d, %d): %w", k.From, k.To, err)
	}
	return k, nil
}

// List lists what was kept in the folder of a storage, by name.
func List(fsys vfs.FS, root string) ([]SavedRange, error) {
	infos, err := fsys.ReadDir(filepath.Join(root, keptDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list repairs: %w", err)
	}
	var all []SavedRange
	for _, info := range infos {
		if k, _, ok := parse(info.Name); ok && !info.Dir {
			k.Bytes = info.Size
			all = append(all, k)
		}
	}
	return all, nil
}

func parse(name string) (k SavedRange, n int, ok bool) {
	parts := strings.Split(name, "-")
	if len(parts) != 3 {
		return k, 0, false
	}
	var err1, err2, err3 error
	k.Name = name
	k.From, err1 = strconv.ParseInt(parts[0], 10, 64)
	k.To, err2 = strconv.ParseInt(parts[1], 10, 64)
	n, err3 = strconv.Atoi(parts[2])
	return k, n, errors.Join(err1, err2, err3) == nil && k.From < k.To
}
