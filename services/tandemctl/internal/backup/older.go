package backup

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	rules "github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/newfolder"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// olderOf returns the list of the archives that have the messages before a backup's log, or nil if there are none.
func olderOf(master *client.NodeStatus, m *Manifest) (json.RawMessage, error) {
	note := master.GetArchivedPast()
	// A master has no note until it has archived something.
	url, start := cmp.Or(note.GetUrl(), master.GetArchive().GetUrl()), note.GetFromOffset()
	if note == nil {
		start = master.GetArchive().GetStartOffset()
	}
	var earlier []parents.Parent
	if text := note.GetParents(); text != "" {
		var err error
		if earlier, err = parents.Parse([]byte(text)); err != nil {
			return nil, err
		}
	}
	if url == "" || len(master.GetEpochs()) == 0 || len(earlier) == 0 && m.First <= start {
		return nil, nil
	}
	own := parents.Parent{
		URL: url, Log: remote.Log{Cluster: m.Cluster, Broker: m.Broker, ID: master.GetEpochs()[0].GetId()},
		History: epochs.FromProto(master.GetEpochs()), Range: rules.Range{To: m.First}, Time: time.Now().UnixMilli(),
	}
	return parents.Encode(parents.Extend(earlier, own)), nil
}

// writeOlder tells the node of a restored folder where its older messages are, or how to recognise their archive.
func writeOlder(disk vfs.FS, dir string, m *Manifest) error {
	if m.Older != nil {
		if err := durable.WriteChecked(disk, filepath.Join(dir, parents.File), m.Older); err != nil {
			return err
		}
	}
	if m.pastKnown || m.First == 0 || m.First == m.End {
		return nil
	}
	data, err := readFirstRecord(filepath.Join(dir, newfolder.LogFile(m.First)))
	var first record.View
	if sound := err == nil && record.Decode(data, &first) == nil; !sound {
		return err
	}
	origin := parents.Origin{Offset: m.First, StoreTime: first.StoreTimestamp}
	return durable.WriteChecked(disk, filepath.Join(dir, parents.OriginFile), origin.Encode())
}

// readFirstRecord returns as many bytes of a file of the log as its first record claims.
func readFirstRecord(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // The file is only read.
	var size [4]byte
	if _, err := f.ReadAt(size[:], 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(f, min(int64(binary.BigEndian.Uint32(size[:])), maxSmall)))
}

// ArchiveURL returns the address of the archive that has the messages before the backup's log, and whether there is
// such an archive.
func (m *Manifest) ArchiveURL() (string, bool) {
	list, _ := parents.Parse(m.Older) // A backup with a damaged list is not read.
	if len(list) == 0 {
		return "", false
	}
	return list[len(list)-1].URL, true
}

// MayHaveUnnamedArchive reports whether the backup lacks older messages, and cannot say if an archive has them.
func (m *Manifest) MayHaveUnnamedArchive() bool { return m.First > 0 && m.Older == nil && !m.pastKnown }
