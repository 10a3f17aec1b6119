package shape

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// judgeLog holds the log against what queues and checkpoint say of it.
func (s *store) judgeLog() error {
	queues, err := s.sub(queuesDir).tails()
	if err != nil {
		return err
	}
	seen := evidence{store: s, magics: map[uint32][]int64{}}
	for _, f := range s.log.files {
		seen.fileSize = max(seen.fileSize, f.size)
	}
	for _, q := range queues {
		if err := seen.queue(q); err != nil {
			return err
		}
	}
	for _, f := range s.log.files {
		if err := seen.head(f); err != nil {
			return err
		}
	}
	s.Foreign = len(s.log.files) > 0 || seen.units > 0 || s.times
	if !s.Foreign {
		return s.judgeLevel(s.dir, func(d dir) bool {
			return d.holdsStore() || d.isLedger(false) && !d.has("tandem/log") // a ledger of Tandem's may be anywhere
		})
	}
	seen.judge()
	return nil
}

// evidence is what the queues say of the log, and what the log says of that.
type evidence struct {
	store    *store
	fileSize int64

	units  int   // queues that have some
	end    int64 // of the last record that a queue names
	asked  int   // records that the log should have
	found  int   // and has
	magics map[uint32][]int64
}

func (e *evidence) judge() {
	files := e.store.log.files
	if len(files) == 0 {
		link := fmt.Sprintf("ln -s /THE/OTHER/FOLDER %s", e.store.sub(logDir).path)
		if e.store.has(logDir) {
			link = fmt.Sprintf("rmdir %s && %s", e.store.sub(logDir).path, link)
		}
		e.store.refuse(ErrLogElsewhere.With("queues", e.units).
			WithRemedy("link it in: `%s`, or move its files there; where the log is lost, start in an empty folder", link), false)
		return
	}
	e.store.refuse(e.store.log.gap("bring the files of all folders of the log (storePathCommitLog) into commitlog/; or restore the file, or move all files before the gap away"), false)
	if end := files[len(files)-1].start + e.fileSize; e.end > end {
		e.store.refuse(ErrLogIncomplete.With("log_end", end).With("queues_end", e.end), true)
	}
	if e.asked > 0 && e.found == 0 {
		e.store.refuse(errOtherLog, false)
	}
	for magic, at := range e.magics {
		if len(at) > 1 { // a single one is damage
			e.store.refuse(ErrNewerFormat.With("magic", fmt.Sprintf("%08X", magic)).With("offset", slices.Min(at)), false)
		}
	}
}

// enough is how many records are looked for; each may cost a seek.
const enough = 200

// queue looks for the first and the last record of a queue that the log should have.
func (e *evidence) queue(t tail) error {
	last := t.last
	if last.blank() {
		return nil
	}
	e.units++
	first := e.store.log.first()
	if last.offset < first || len(e.store.log.files) == 0 { // removed by age
		return nil
	}
	e.end = max(e.end, last.offset+int64(last.size))
	if e.asked >= enough {
		return nil
	}
	q := queue{row: &row{dir: t.dir, files: t.row}, min: t.min, max: t.max}
	defer q.close()
	i, err := q.from(q.min, first)
	if err != nil {
		return err
	}
	u, err := q.unit(i)
	if err != nil {
		return err
	}
	for _, u := range slices.Compact([]unit{u, last}) {
		size, magic, place, err := e.store.record(u.offset)
		if err != nil {
			return err
		}
		e.asked++
		if size == u.size && (place == u.offset || unknown(magic)) {
			e.found++
			e.meet(magic, u.offset)
		}
	}
	return nil
}

// head looks at the first two records of a file of the log.
func (e *evidence) head(f file) error {
	size, magic, _, err := e.store.record(f.start)
	if err != nil || size <= 0 || !unknown(magic) {
		return err
	}
	e.meet(magic, f.start)
	next := f.start + int64(size)
	_, magic, _, err = e.store.record(next)
	e.meet(magic, next)
	return err
}

func (e *evidence) meet(magic uint32, at int64) {
	if unknown(magic) && !slices.Contains(e.magics[magic], at) {
		e.magics[magic] = append(e.magics[magic], at)
	}
}

// Magics of a record: RocketMQ's MESSAGE_MAGIC_CODE, the magic for long topics, and the magic of a file's unused rest.
const (
	magicV1    = 0xDAA320A7
	magicV2    = 0xDAA320AB
	magicBlank = 0xCBD43194
)

func unknown(magic uint32) bool {
	return magic != 0 && magic != magicV1 && magic != magicV2 && magic != magicBlank
}

// record reads what a record says of itself: its length, its magic, and where it stands. Zeros where the log has none.
func (s *store) record(offset int64) (size int32, magic uint32, place int64, err error) {
	var b [36]byte
	_, err = s.log.readAt(b[:], offset)
	return int32(binary.BigEndian.Uint32(b[:])), binary.BigEndian.Uint32(b[4:]), int64(binary.BigEndian.Uint64(b[28:])), err
}
