package world

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path"
	"strconv"
	"time"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	tandemctl "github.com/tandemlog/tandem/services/tandemctl/app"
)

// Snapshot is the objects of the bucket at one moment.
type Snapshot struct {
	objects  objects
	replaced []string // as in Bucket
}

// logOf returns the value of --log, which a restore needs only once the group has been restored before.
func (s Snapshot) logOf(g *Group) string {
	if len(s.replaced) == 0 {
		return ""
	}
	if epochs := s.ofKind(g, "epoch"); len(epochs) > 0 {
		return epochs[0].Log
	}
	return "not-begun"
}

// Restored is a restored Folder on a disk of its own.
type Restored struct {
	tandemctl.Restored
	Disk *memfs.FS
	// TablesEnd is the end that the log had when the tables were saved.
	TablesEnd int64
}

// Restore does what `tandemctl restore --archive` does, to a time or with the zero time to the end. The epoch 0 is
// the newest. The disk loses power afterwards.
func (s Snapshot) Restore(ctx context.Context, g *Group, epoch uint64, to time.Time) (Restored, error) {
	disk := memfs.New()
	result, err := tandemctl.Restore(ctx, tandemctl.RestoreOptions{
		Source: tandemctl.Source{Bucket: readOnly{s.objects}, Broker: g.Name, Log: s.logOf(g), Epoch: epoch},
		Time:   to, FS: disk, Folder: Folder,
	})
	if err != nil {
		return Restored{}, err
	}
	// The key of a point begins with its time, counted backwards, and its end.
	prefix := fmt.Sprintf("%s/%s/%s/v1/point/%016x-", result.Cluster, result.Broker, result.Log,
		math.MaxInt64-result.TablesTime.UnixMilli())
	points := s.objects.keys(prefix, "")
	if len(points) == 0 {
		return Restored{}, fmt.Errorf("the restore names a point that the bucket lacks: %s", prefix)
	}
	end, err := strconv.ParseInt(points[0][len(prefix):][:16], 16, 64)
	return Restored{result, disk.CrashClone(memfs.OnlySynced), end}, err
}

// TakeRestored gives each service of a node that has no power a copy of a restored folder. The node will begin a new
// log, so later restores and the Auditor leave the old log out.
func (m *Machine) TakeRestored(r Restored) {
	unlock := m.w.Bucket.lock()
	m.w.Bucket.replaced = append(m.w.Bucket.replaced, r.Log)
	unlock()
	defer m.w.lock()()
	for _, s := range m.Services {
		s.disk = withClusterKey(r.Disk.Fork())
	}
}

// readOnly is the bucket of a restore, which must change nothing.
type readOnly struct{ objects objects }

func (readOnly) Put(context.Context, string, []byte) error { return errors.ErrUnsupported }
func (readOnly) Delete(context.Context, string) error      { return errors.ErrUnsupported }
func (readOnly) Close()                                    {}

func (b readOnly) Get(_ context.Context, key string, offset, length int64) ([]byte, error) {
	data, exists := b.objects[key]
	if !exists {
		return nil, fmt.Errorf("the bucket lacks %s", key)
	}
	if data = data[min(offset, int64(len(data))):]; length >= 0 {
		data = data[:min(length, int64(len(data)))]
	}
	return append([]byte(nil), data...), nil
}

func (b readOnly) List(_ context.Context, prefix, after string, each func(string, int64) bool) error {
	for _, key := range b.objects.keys(prefix, after) {
		if !each(key, int64(len(b.objects[key]))) {
			break
		}
	}
	return nil
}

func (b readOnly) Folders(_ context.Context, parent string) ([]string, error) {
	return b.objects.folders(parent), nil
}

// Disk returns the present disk of a node's storage, to be read.
func (m *Machine) Disk() vfs.FS {
	defer m.w.lock()()
	return m.Services[0].disk
}

// FirstOffset returns where the log on a disk begins, and whether it has a file.
func FirstOffset(disk vfs.FS) (first int64, exists bool) {
	files, _ := disk.ReadDir(LogFolder) // an empty disk has no folder
	for _, f := range files {
		if at, err := strconv.ParseInt(f.Name, 10, 64); err == nil && (!exists || at < first) {
			first, exists = at, true
		}
	}
	return first, exists
}

// ReadLog returns the bytes of the log on a disk from an offset to the end of that file; none if it lacks the file. It
// uses a buffer that has the size of a file.
func ReadLog(disk vfs.FS, from int64, buffer []byte) []byte {
	within := from % int64(len(buffer))
	f, err := disk.OpenFile(path.Join(LogFolder, fmt.Sprintf("%020d", from-within)), os.O_RDONLY, 0)
	if err != nil {
		return nil
	}
	defer f.Close() //nolint:errcheck // only read
	n, err := f.ReadAt(buffer[:len(buffer)-int(within)], within)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil
	}
	return buffer[:n]
}
