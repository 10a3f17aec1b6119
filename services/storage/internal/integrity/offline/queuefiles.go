package offline

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
)

// maxOpen bounds the queue files that are open at a time.
const maxOpen = 256

// queueFiles are all queues of a folder.
type queueFiles struct {
	fsys       vfs.FS
	dir        string
	fileSize   int64
	all        []*queueReader
	byTopic    map[string]map[int32]*queueReader
	openQueues []*queueReader // in the order in which they were opened

	batchTopics map[string]bool // topics of type BatchCQ
	packedFile  *queuefile.PackedFile
}

// queueReader reads one queue. Where there is no file the units are zeros.
type queueReader struct {
	owner      *queueFiles
	topic      string
	id         int32
	fileStarts []int64 // the byte position of each file in the queue

	recreatedAtLogOffset int64                  // the log offset at which the queue has restarted
	packedQueue          *queuefile.PackedQueue // is nil unless the queue is packed, and has no files

	file          vfs.File // the file that was read last
	openFileStart int64
}

// openQueues lists the queue files and reports what is wrong with their names and lengths.
func (f *folderChecker) openQueues() (*queueFiles, error) {
	s := &queueFiles{fsys: f.fsys, dir: filepath.Join(f.root, "consumequeue")}
	s.byTopic, s.batchTopics = map[string]map[int32]*queueReader{}, map[string]bool{}
	found, foreign, err := queuefile.Scan(f.fsys, s.dir, func(topic string) bool { return topic != "" })
	if err != nil {
		return nil, fmt.Errorf("list queues: %w", err)
	}
	if foreign > 0 {
		if err := f.reportHarmless("consumequeue", "%d names are no queue files: they are left alone", foreign); err != nil {
			return nil, err
		}
	}
	if f.state.queueSummary != nil {
		s.fileSize = f.state.queueSummary.FileSize
		for _, topic := range f.state.queueSummary.Batched {
			s.batchTopics[topic] = true
		}
	}
	batches, _, err := queuefile.Scan(f.fsys, filepath.Join(f.root, "batchconsumequeue"), func(topic string) bool { return topic != "" })
	if err != nil {
		return nil, fmt.Errorf("list queues of batches: %w", err)
	}
	for _, d := range batches {
		s.batchTopics[d.Topic] = true
	}
	for _, d := range found {
		for _, file := range d.Files {
			s.fileSize = max(s.fileSize, file.Size)
		}
	}
	s.fileSize = max(s.fileSize, queue.UnitSize) // a crash may leave nothing but empty files
	for _, d := range found {
		q := &queueReader{owner: s, topic: d.Topic, id: d.QueueID, openFileStart: -1}
		for _, file := range d.Files {
			name := filepath.Join("consumequeue", d.Topic, strconv.Itoa(int(d.QueueID)), mappedfile.Name(file.Start))
			var err error
			switch {
			case file.Start%s.fileSize != 0 || s.fileSize%queue.UnitSize != 0:
				err = f.reportDamage(name, "the name or the length does not fit the queue file size %d", s.fileSize)
			case file.Size < s.fileSize && f.report.CleanStop && f.state.queueSummary == nil:
				err = f.reportHarmless(name,
					"has %d bytes, the others have %d: the next start completes it from the log", file.Size, s.fileSize)
			case file.Size < s.fileSize && f.report.CleanStop:
				err = f.reportDamage(name, "has %d bytes, the others have %d", file.Size, s.fileSize)
			}
			if err != nil {
				return nil, err
			}
			if file.Start%s.fileSize == 0 {
				q.fileStarts = append(q.fileStarts, file.Start)
			}
		}
		s.add(q)
	}
	if err := s.addPacked(f.root, f.state.queueSummary); err != nil {
		return nil, err
	}
	s.setRecreationOffsets(f.state.recreatedQueues)
	return s, nil
}

func (s *queueFiles) add(q *queueReader) {
	s.all = append(s.all, q)
	if s.byTopic[q.topic] == nil {
		s.byTopic[q.topic] = map[int32]*queueReader{}
	}
	s.byTopic[q.topic][q.id] = q
}

// addPacked adds the queues that a start would take from the packed queue file.
func (s *queueFiles) addPacked(root string, u *summary.Summary) (err error) {
	var entries map[queuefile.Key]*queuefile.PackedQueue
	if s.packedFile, entries, err = queuefile.OpenPackedFile(s.fsys, root, os.O_RDONLY); err != nil || u == nil {
		return err
	}
	for _, x := range u.Queues {
		if e := entries[queuefile.Key{Topic: x.Topic, ID: x.ID}]; e != nil && e.To == x.Max &&
			s.byTopic[x.Topic][x.ID] == nil {
			s.add(&queueReader{owner: s, topic: x.Topic, id: x.ID, fileStarts: []int64{e.From * queue.UnitSize}, packedQueue: e})
		}
	}
	return nil
}

func (s *queueFiles) setRecreationOffsets(list []summary.Extent) {
	for _, e := range list {
		if q := s.byTopic[e.Topic][e.ID]; q != nil {
			q.recreatedAtLogOffset = e.Min
		}
	}
}

// Lookup implements Queues.
func (s *queueFiles) Lookup(topic string, id int32) check.Queue {
	if q := s.byTopic[topic][id]; q != nil {
		return q
	}
	return nil
}

// List implements Queues.
func (s *queueFiles) List() []check.Queue {
	all := make([]check.Queue, len(s.all))
	for i, q := range s.all {
		all[i] = q
	}
	return all
}

// Batched implements Queues.
func (s *queueFiles) Batched(topic string) bool { return s.batchTopics[topic] }

// Topic implements Queue.
func (q *queueReader) Topic() string { return q.topic }

// ID implements Queue.
func (q *queueReader) ID() int32 { return q.id }

// Min implements Queue.
func (q *queueReader) Min() int64 {
	if len(q.fileStarts) == 0 {
		return 0
	}
	return q.fileStarts[0] / queue.UnitSize
}

// RecreatedAtLogOffset implements Queue.
func (q *queueReader) RecreatedAtLogOffset() int64 { return q.recreatedAtLogOffset }

// Read implements Queue.
func (q *queueReader) Read(from int64, dst []queue.Unit) (int, error) {
	pos := from * queue.UnitSize
	if e := q.packedQueue; e != nil {
		if from < e.From || from >= e.To {
			return 0, nil
		}
		return readUnits(dst[:min(int64(len(dst)), e.To-from)], func(b []byte) error { return e.ReadAt(b, pos) })
	}
	start := pos - pos%max(q.owner.fileSize, 1)
	if _, ok := slices.BinarySearch(q.fileStarts, start); !ok {
		return 0, nil
	}
	if err := q.openFileAt(start); err != nil || q.file == nil {
		return 0, err
	}
	n := min(int64(len(dst)), (start+q.owner.fileSize-pos)/queue.UnitSize)
	return readUnits(dst[:n], func(b []byte) error { return readZeroPadded(q.file, b, pos-start) })
}

func readUnits(dst []queue.Unit, read func(b []byte) error) (int, error) {
	b := make([]byte, len(dst)*queue.UnitSize)
	if err := read(b); err != nil {
		return 0, fmt.Errorf("read queue file: %w", err)
	}
	for i := range dst {
		dst[i] = queue.DecodeUnit(b[i*queue.UnitSize:])
	}
	return len(dst), nil
}

func (q *queueReader) openFileAt(start int64) error {
	if q.file != nil && q.openFileStart == start {
		return nil
	}
	if err := q.Close(); err != nil {
		return err
	}
	f, err := q.owner.fsys.OpenFile(filepath.Join(q.owner.dir, q.topic, strconv.Itoa(int(q.id)), mappedfile.Name(start)), os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open queue file: %w", err)
	}
	q.file, q.openFileStart = f, start
	q.owner.openQueues = append(q.owner.openQueues, q)
	if len(q.owner.openQueues) > maxOpen {
		return q.owner.openQueues[0].Close()
	}
	return nil
}

// Close closes the open file.
func (q *queueReader) Close() error {
	if q.file == nil {
		return nil
	}
	err := q.file.Close()
	q.file = nil
	q.owner.openQueues = slices.DeleteFunc(q.owner.openQueues, func(o *queueReader) bool { return o == q })
	if err != nil {
		return fmt.Errorf("close queue file: %w", err)
	}
	return nil
}

// Close closes all files.
func (s *queueFiles) Close() error {
	errs := []error{s.packedFile.Close()}
	for len(s.openQueues) > 0 {
		errs = append(errs, s.openQueues[0].Close())
	}
	return errors.Join(errs...)
}
