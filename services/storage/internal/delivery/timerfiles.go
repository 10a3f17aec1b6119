package delivery

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

// RocketMQ's timer; ../derived/waiting/FORMAT.md has the bytes.
const (
	// defaultFileSize is RocketMQ's mappedFileSizeTimerLog, bytes.
	defaultFileSize = 100 << 20

	unitSize, blankSize, checkSize = 52, 16, 4096
	unitDeliver, unitRoll          = 1, 3
	// rollAfter is the age, ms, at which RocketMQ writes a record again, as it removes files whatever waits in them.
	rollAfter = 2 * 24 * 3600 * 1000

	timerLog, timerWheel, timerCheck, timerTemp = "timerlog", "timerwheel", "config/timercheck", "tandem/timerlog.tmp"
	// timerSize outlasts the broker's list: a broker does not start on files of another length.
	timerSize = "tandem/timerlog.size"
)

// TimerFiles writes the files of RocketMQ's timer. Whatever a crash leaves of them, RocketMQ loses no message: a
// checkpoint is never there without the list that it counts on, and a wheel never beside another list.
type TimerFiles struct {
	FS       vfs.FS
	Root     string
	FileSize int64 // 0: the size of the broker's files
}

// AddTimer takes a waiting record that was stored at that time, or later.
type AddTimer func(e waiting.Entry, stored int64) error

func (f TimerFiles) path(name string) string { return filepath.Join(f.Root, filepath.FromSlash(name)) }

// StartAt has RocketMQ deliver all records of the timer's queue from that queue offset on.
func (f TimerFiles) StartAt(queueOffset int64, now time.Time) error {
	if err := f.removeList(); err != nil {
		return err
	}
	return f.writeCheck(queueOffset, now)
}

// List has RocketMQ deliver the records that each adds, and those after last, the newest of the queue.
func (f TimerFiles) List(last waiting.Entry, now time.Time, each func(AddTimer) error) (err error) {
	if f.FileSize == 0 {
		if f.FileSize, err = f.keepFileSize(); err != nil {
			return err
		}
	}
	w := &unitWriter{TimerFiles: f, now: now.Unix() * 1000, newest: map[int64]int64{}}
	temp := f.path(timerTemp)
	for _, step := range []func() error{
		func() error { return f.FS.RemoveAll(temp) },
		func() error { return f.FS.MkdirAll(temp, vfs.DirMode) },
		func() error { return each(w.add) },
		func() error { return w.unit(last, unitDeliver, w.now-60_000) }, // never read: says where the queue goes on
		func() error { return w.flush(true) },
		func() error { return f.FS.SyncDir(temp) },
		f.removeList,
		func() error { return f.FS.Rename(temp, f.path(timerLog)) },
		func() error { return cmp.Or(f.FS.SyncDir(filepath.Dir(temp)), f.FS.SyncDir(f.Root)) },
	} {
		if err := step(); err != nil {
			return errors.Join(err, f.FS.RemoveAll(temp))
		}
	}
	return f.writeCheck(last.QueueOffset+1, now)
}

// keepFileSize returns the length of the list's files and records it; without a list, the length that was recorded
// last.
func (f TimerFiles) keepFileSize() (int64, error) {
	const least = unitSize + blankSize
	text, _ := durable.ReadFile(f.FS, f.path(timerSize)) // most folders have none
	size, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 32)
	if err != nil || size < least {
		size = defaultFileSize
	}
	files, _ := f.FS.ReadDir(f.path(timerLog))
	if len(files) == 0 || files[0].Size < least || files[0].Size == size {
		return size, nil
	}
	if err := durable.MkdirAll(f.FS, filepath.Dir(f.path(timerSize))); err != nil {
		return 0, err
	}
	return files[0].Size, durable.WriteFile(f.FS, f.path(timerSize), fmt.Appendln(nil, files[0].Size))
}

// removeList removes the checkpoint, the wheels and the list, in this order, if there is a wheel or a list.
func (f TimerFiles) removeList() error {
	infos, err := f.FS.ReadDir(f.Root)
	var names []string
	for _, info := range infos {
		if info.Name == timerLog || info.Name == timerWheel || strings.HasPrefix(info.Name, timerWheel+".") {
			names = append([]string{info.Name}, names...)
		}
	}
	if len(names) == 0 {
		return err
	}
	if _, err := f.keepFileSize(); err != nil {
		return err
	}
	for _, name := range append([]string{timerCheck}, names...) {
		if err := f.FS.RemoveAll(f.path(name)); err != nil {
			return err
		}
		if err := f.FS.SyncDir(filepath.Dir(f.path(name))); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (f TimerFiles) writeCheck(queueOffset int64, now time.Time) error {
	b := make([]byte, checkSize)
	for i, n := range []int64{now.Unix() * 1000, 0, queueOffset, queueOffset, 0, now.UnixMilli(), 0} {
		binary.BigEndian.PutUint64(b[8*i:], uint64(n))
	}
	if err := durable.MkdirAll(f.FS, filepath.Dir(f.path(timerCheck))); err != nil {
		return err
	}
	return durable.WriteFile(f.FS, f.path(timerCheck), b)
}

// unitWriter writes a list into timerTemp.
type unitWriter struct {
	TimerFiles
	now    int64           // the first slot that RocketMQ will read
	newest map[int64]int64 // by slot: position of its last unit, plus 1
	at     int64           // position of buf
	buf    []byte
}

func (w *unitWriter) add(e waiting.Entry, stored int64) error {
	slot := max(waiting.Slot(e.Due), w.now)
	if roll := max(waiting.Slot(min(stored, w.now)+rollAfter), w.now); slot > roll {
		return w.unit(e, unitRoll, roll)
	}
	return w.unit(e, unitDeliver, slot)
}

func (w *unitWriter) unit(e waiting.Entry, magic uint32, slot int64) error {
	be := binary.BigEndian
	if left := w.FileSize - w.at%w.FileSize - int64(len(w.buf)); left < unitSize+blankSize {
		w.buf = be.AppendUint32(be.AppendUint64(be.AppendUint32(w.buf, uint32(left)), 0), record.MagicBlank)
		w.buf = append(w.buf, make([]byte, left-blankSize)...)
		if err := w.flush(true); err != nil {
			return err
		}
	}
	b := be.AppendUint32(be.AppendUint64(be.AppendUint32(w.buf, unitSize), uint64(w.newest[slot]-1)), magic)
	b = be.AppendUint32(be.AppendUint64(b, uint64(min(w.now, slot))), uint32(max(slot-w.now, 0)))
	b = be.AppendUint32(be.AppendUint64(b, uint64(e.Offset)), uint32(e.Size))
	w.newest[slot] = w.at + int64(len(w.buf)) + 1
	if w.buf = append(b, make([]byte, 12)...); len(w.buf) < 1<<20 {
		return nil
	}
	return w.flush(false)
}

// flush writes buf; complete says that its file gets no more.
func (w *unitWriter) flush(complete bool) error {
	pos := w.at % w.FileSize
	name := filepath.Join(w.path(timerTemp), mappedfile.Name(w.at-pos))
	file, err := w.FS.OpenFile(name, os.O_RDWR|os.O_CREATE, vfs.FileMode)
	if err != nil {
		return err
	}
	if _, err = file.WriteAt(w.buf, pos); err == nil && complete {
		err = errors.Join(file.Truncate(w.FileSize), file.Sync())
	}
	w.at, w.buf = w.at+int64(len(w.buf)), w.buf[:0]
	return errors.Join(err, file.Close())
}
