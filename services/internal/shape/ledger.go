package shape

import (
	"encoding/binary"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// Lengths of a DLedger entry before its body, and of a unit of the index.
const (
	entryHead = 48
	indexUnit = 32
)

// Ledger looks at the folder root, which need not exist, as a ledger does before its start.
func Ledger(fsys vfs.FS, root string) (*Folder, error) {
	f, d := &Folder{}, dir{fsys, root}
	if !f.usable(d, "", "data", "index", "tandem") {
		return f, nil
	}
	f.Own = d.has("tandem/log") || d.has("tandem/hard")
	data, err := openRow(d.sub("data"))
	if err != nil {
		return nil, err
	}
	defer data.close()
	index, err := openRow(d.sub("index"))
	if err != nil {
		return nil, err
	}
	defer index.close()
	found := len(data.files) > 0 || len(index.files) > 0
	f.Foreign = found && !f.Own
	if err := f.judgeEntries(d, data, index); err != nil {
		return nil, err
	}
	if found || f.Own {
		return f, nil
	}
	if d.holdsStore() {
		f.refuse(ErrOtherLevel.WithMsg("this folder has the store of a broker or of a storage in it").With("folder", root).
			WithRemedy("give the ledger a folder of its own"), false)
	}
	return f, f.judgeLevel(d, func(child dir) bool { return child.isLedger(false) })
}

func (f *Folder) judgeEntries(d dir, data, index *row) error {
	messages, err := holdsMessages(data)
	if err != nil {
		return err
	}
	if messages {
		f.refuse(ErrBrokerLog.With("folder", d.path), false)
	}
	snapshots, err := d.sub("snapshot").list()
	if err != nil {
		return err
	}
	if len(snapshots) > 0 {
		f.refuse(ErrSnapshot.With("folder", "snapshot"), false)
	}
	if len(data.files) > 0 {
		var b [8]byte
		if _, err := data.readAt(b[:], data.first()); err != nil {
			return err
		}
		first := data.files[0]
		if blank := int64(binary.BigEndian.Uint32(b[4:])); binary.BigEndian.Uint32(b[:]) == 1<<32-1 && blank < first.size {
			f.refuse(ErrSnapshot.With("blank", blank).With("file_size", first.size), false)
		}
		if !f.Own {
			f.refuse(data.gap("bring the files of all folders of the entries (dataStorePath) into data/; where they are lost, start this node in an empty folder"), false)
		}
		return nil
	}
	if len(index.files) > 0 {
		var b [indexUnit]byte
		if _, err := index.readAt(b[:], index.first()); err != nil {
			return err
		}
		if b != [indexUnit]byte{} {
			f.refuse(ErrDataElsewhere.With("folder", d.path), false)
		}
	}
	return nil
}

// holdsMessages reports whether the entries of the DLedger node in d are records of a broker.
func (d dir) holdsMessages() (bool, error) {
	data, err := openRow(d.sub("data"))
	if err != nil {
		return false, err
	}
	defer data.close()
	return holdsMessages(data)
}

func holdsMessages(data *row) (bool, error) {
	const most = 64 // entries without a body may stand before the first message
	for _, f := range data.files {
		at := f.start
		for range most {
			var b [entryHead + 8]byte
			if _, err := data.readAt(b[:], at); err != nil {
				return false, err
			}
			size := int64(binary.BigEndian.Uint32(b[4:]))
			if binary.BigEndian.Uint32(b[:]) == 1<<32-1 && size > 0 && size < f.size { // of a snapshot
				at += size
				continue
			}
			if size < entryHead {
				break
			}
			if magic := binary.BigEndian.Uint32(b[entryHead+4:]); size >= entryHead+8 {
				return magic&^0xF == magicV1&^0xF, nil // the versions of the format lie next to each other
			}
			at += size
		}
	}
	return false, nil
}
