package catalogue

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"math"
	"path/filepath"
	"slices"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/packed"
)

// A page is full when it has pageSize bytes.
const pageVersion, pageSize = 1, 256 << 10

type queueKey struct {
	topic string
	id    int32
}

// page describes a local file that lists the segments of a range of the log. The pages are contiguous from offset 0.
type page struct {
	archive.Range
	// serial distinguishes the versions of a page, so that a reader of an older view does not read a newer one.
	serial uint64
	// historyHash and parentsHash identify the epoch history and the parent archives for which the page was built.
	historyHash, parentsHash uint64
	fileSize                 int64
	// faulty says that a segment has a fault or damaged records.
	hasUnexpired, faulty bool
}

// segment is the part of an archived segment that belongs to the node's log.
type segment struct {
	archive.Piece
	// indexSize is the bytes of the index, and packCount the number of packs that the bucket has listed.
	indexSize, packCount int64
	// expiredPackIDs has the ids of the packs that have expired.
	expiredPackIDs []uint64
	// faultyObject names an object that is unreadable without an explanation. Its kind is empty otherwise.
	faultyObject archive.Name
	faultCause   faultCause
	// encodedRuns has the blockRuns, sorted by topic, queue and log offset. It is empty if the index was never read.
	encodedRuns []byte
}

// blockRun is a series of blocks of one queue in one segment, with consecutive queue offsets.
type blockRun struct {
	// logOffset is the log offset of the first record, and first to end are the queue offsets.
	logOffset, first, end int64
	newestTime            int64
	// retentionMillis is the topic's retention as the index records it.
	retentionMillis int64
	// blockCount is 0 if the blocks have expired. An expired run only shows where a queue has restarted.
	blockCount int32
	// segmentPosition is the position of the run's segment in its page. It is not stored.
	segmentPosition int32
}

// objectID shortens the name of an object.
func objectID(n archive.Name) uint64 { return binary.BigEndian.Uint64(n.Sum[:]) }

// historyFingerprint hashes the address of an archive, and the epochs that have written the bytes below an offset.
func historyFingerprint(url string, h epochs.History, below int64) uint64 {
	sum := fnv.New64a()
	b := []byte(url)
	for i, e := range h {
		if i == 0 || e.Start < below && (i == len(h)-1 || h[i+1].Start > e.Start) {
			b = object.AppendNumbers(b, int64(e.ID), e.Start)
		}
	}
	_, _ = sum.Write(b) // A hash takes every write.
	return sum.Sum64()
}

func readNumber(r *packed.Reader) int64 { return int64(r.Uvarint(math.MaxUint64)) }

type queueRun struct {
	queueKey
	blockRun
}

// addBlockToRuns appends a block to the runs, which are in the order of the log for each queue.
func addBlockToRuns(runs []queueRun, b object.Block, keep int64, gone bool) []queueRun {
	q, blocks := queueKey{b.Topic, b.Queue}, int32(1)
	if gone {
		blocks = 0
	}
	if len(runs) > 0 {
		if r := &runs[len(runs)-1]; r.queueKey == q && r.end == b.First && (r.blockCount == 0) == gone {
			r.end, r.blockCount = r.end+b.Count, r.blockCount+blocks
			r.newestTime, r.retentionMillis = max(r.newestTime, b.Newest), max(r.retentionMillis, keep)
			return runs
		}
	}
	return append(runs, queueRun{q, blockRun{b.Log.From, b.First, b.First + b.Count, b.Newest, keep, blocks, 0}})
}

// setRuns encodes runs. A topic is left out where it repeats, and times are differences.
func (s *segment) setRuns(runs []queueRun) {
	slices.SortFunc(runs, func(a, b queueRun) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.id, b.id), cmp.Compare(a.logOffset, b.logOffset))
	})
	s.encodedRuns = nil
	var last queueRun
	for _, r := range runs {
		topic := r.topic
		if topic == last.topic {
			topic = ""
		}
		s.encodedRuns = object.AppendNumbers(packed.AppendText(s.encodedRuns, topic),
			int64(r.id), r.logOffset-s.From, r.first, r.end-r.first, int64(r.blockCount))
		s.encodedRuns = binary.AppendVarint(binary.AppendVarint(s.encodedRuns, r.newestTime-last.newestTime), r.retentionMillis-last.retentionMillis)
		last = r
	}
}

// eachRun decodes the runs, whose page has passed its checksum.
func (s *segment) eachRun(f func(queueKey, blockRun)) {
	var q queueKey
	var r blockRun
	for in := packed.NewReader(s.encodedRuns, false); in.Left() > 0 && in.Err() == nil; {
		if topic := in.Take(in.Count()); len(topic) > 0 {
			q.topic = string(topic)
		}
		q.id, r.logOffset, r.first = int32(readNumber(in)), s.From+readNumber(in), readNumber(in)
		r.end, r.blockCount = r.first+readNumber(in), int32(readNumber(in))
		r.newestTime, r.retentionMillis = r.newestTime+in.Varint(), r.retentionMillis+in.Varint()
		f(q, r)
	}
}

func (s *segment) hasUnexpired() (live bool) {
	s.eachRun(func(_ queueKey, r blockRun) { live = live || r.blockCount > 0 })
	return live || s.faultyObject.Kind != ""
}

func (s *segment) appendTo(b []byte) []byte {
	var fault string
	if s.faultyObject.Kind != "" {
		fault = s.faultyObject.String()
	}
	b = packed.AppendText(packed.AppendText(b, s.Object.String()), fault)
	b = object.AppendNumbers(b, int64(s.faultCause), s.From, s.To, s.indexSize, s.packCount,
		int64(len(s.expiredPackIDs)))
	for _, id := range s.expiredPackIDs {
		b = binary.AppendUvarint(b, id)
	}
	return append(object.AppendNumbers(b, int64(len(s.encodedRuns))), s.encodedRuns...)
}

func parseSegment(r *packed.Reader) (s segment) {
	var err error
	if s.Object, err = archive.Parse(r.Text()); err != nil {
		r.Fail(err)
	}
	s.faultyObject, _ = archive.Parse(r.Text()) // The empty text is no name.
	s.faultCause = faultCause(readNumber(r))
	s.From, s.To, s.indexSize, s.packCount = readNumber(r), readNumber(r), readNumber(r), readNumber(r)
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		s.expiredPackIDs = append(s.expiredPackIDs, r.Uvarint(math.MaxUint64))
	}
	s.encodedRuns = r.Take(r.Count())
	return s
}

const pageName = "%016x-%016x"

func (p page) fileName() string { return fmt.Sprintf(pageName, p.From, p.serial) }

func parsePageName(name string) (p page, ok bool) {
	_, err := fmt.Sscanf(name, pageName, &p.From, &p.serial)
	return p, err == nil && p.fileName() == name
}

// SavedIndexedEnd returns the offset up to which the pages in a folder describe a log, for whichever address.
func SavedIndexedEnd(fsys vfs.FS, folder string) int64 {
	files, _ := fsys.ReadDir(folder) // Without the folder, there are no pages.
	c := &Catalogue{opts: Options{FS: fsys, PageFolder: folder}}
	for _, f := range slices.Backward(files) {
		if p, ok := parsePageName(f.Name); ok {
			if p, _, err := c.readPage(p); err == nil {
				return p.To
			}
		}
	}
	return 0
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (p page) encode(segments []segment) []byte {
	b := object.AppendNumbers(nil, pageVersion, p.From, p.To, int64(p.historyHash), int64(p.parentsHash))
	for i := range segments {
		b = segments[i].appendTo(b)
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// readPage returns the segments of the page with a first offset and a serial, and the page as its file describes it.
func (c *Catalogue) readPage(p page) (page, []segment, error) {
	file := filepath.Join(c.opts.PageFolder, p.fileName())
	data, err := durable.ReadFile(c.opts.FS, file)
	if err != nil {
		return p, nil, err
	}
	body := data[:max(len(data)-4, 0)]
	r := packed.NewReader(body, false)
	if len(data) < 4 || crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(data[len(body):]) ||
		readNumber(r) != pageVersion || readNumber(r) != p.From {
		return p, nil, durable.ErrCorrupt.With("file", file)
	}
	p.To, p.historyHash, p.parentsHash, p.fileSize = readNumber(r), uint64(readNumber(r)), uint64(readNumber(r)), int64(len(data))
	var segments []segment
	for r.Left() > 0 && r.Err() == nil {
		segments = append(segments, parseSegment(r))
	}
	if r.Err() != nil || p.To <= p.From {
		return p, nil, durable.ErrCorrupt.With("file", file)
	}
	return p, segments, nil
}
