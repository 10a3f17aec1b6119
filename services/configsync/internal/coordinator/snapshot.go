package coordinator

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"math"
	"slices"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/services/internal/lineage"
	"github.com/tandemlog/tandem/services/internal/position"
)

// magic is followed by a byte with the format. Release 2 has format 1, release 3 format 2, release 4 format 3.
const magic, format = "TDIF", 4

// marksFormat is the format of the first release that knows the marks among the offsets.
const marksFormat = 3

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// snapshot is the encoded state of all groups, with its last head. It is not changed. The zero value is none.
type snapshot struct {
	// version is the time at which a leader took the snapshot, or a little more so that versions grow. A stand-in keeps
	// the version that it began with, as it has learned nothing newer from a leader.
	version int64
	taken   int64 // milliseconds since 1970; in a stand-in's snapshot it is above the version
	lineage lineage.List
	last    bool // its coordinator changed nothing after it
	// delivery is a number that its coordinator has used.
	delivery uint64
	// unlisted are the epochs whose receipts count although the lineage lacks them, as the log has nothing of them.
	unlisted map[int64]issuer
	history  position.History
	chain    position.Chain
	locks    *savedLocks // nil: not known
	clock    int64       // the time of its session
	// data is a base and the changes after it. The next snapshot may append to it, so only the newest one is extended.
	data []byte
	base int // the length of the base
}

func (s *snapshot) epoch() int64 { return s.lineage.Last().Epoch }

// format is 0 for no snapshot.
func (s *snapshot) format() byte {
	if s.data == nil {
		return 0
	}
	return s.data[len(magic)]
}

func (s *snapshot) after(epoch, version int64) bool {
	return s.data != nil && cmp.Or(cmp.Compare(s.epoch(), epoch), cmp.Compare(s.version, version)) > 0
}

// compare orders snapshots by how much they know of what leaders have done, and then by their age. A copy that was made
// for an older release knows less than its original.
func (s *snapshot) compare(other *snapshot) int {
	return cmp.Or(cmp.Compare(s.epoch(), other.epoch()), cmp.Compare(s.version, other.version),
		cmp.Compare(s.taken, other.taken), cmp.Compare(s.format(), other.format()))
}

func (s *snapshot) isOfStandIn() bool { return s.taken > s.version }

// stamp is the number by which callers tell which of their reports the snapshot has. It grows with each snapshot of a
// leader or a stand-in.
func (s *snapshot) stamp() int64 { return max(s.version, s.taken) }

func (s *snapshot) appendHead(b []byte, format byte) []byte {
	b = binary.AppendVarint(binary.AppendVarint(b, s.version), s.taken)
	b = binary.AppendUvarint(b, uint64(len(s.lineage)))
	for _, e := range s.lineage {
		b = binary.AppendUvarint(binary.AppendVarint(binary.AppendVarint(b, e.Epoch), e.Start), e.ID)
	}
	if format == 1 {
		return b
	}
	b = binary.AppendUvarint(binary.AppendUvarint(b, s.delivery), uint64(len(s.unlisted)))
	for _, epoch := range slices.Sorted(maps.Keys(s.unlisted)) {
		by := s.unlisted[epoch]
		b = binary.AppendUvarint(binary.AppendVarint(binary.AppendVarint(b, epoch), by.shared), by.key)
	}
	b = append(b, byte(instrument.OneIf(s.last)))
	if format == 2 {
		return b
	}
	b = binary.AppendVarint(binary.AppendVarint(binary.AppendUvarint(b, s.history.ID), s.history.At), s.history.Time)
	if s.last {
		b = s.locks.append(b)
	}
	if format == 3 {
		return b
	}
	return binary.AppendUvarint(appendChain(b, s.chain), uint64(s.clock))
}

func appendChain(b []byte, chain position.Chain) []byte {
	b = binary.AppendUvarint(b, uint64(len(chain)))
	for _, link := range chain {
		b = binary.AppendVarint(binary.AppendUvarint(b, link.From), link.At)
	}
	return b
}

func readChain(r *packed.Reader) (chain position.Chain) {
	for range r.Uvarint(position.MaxChain) {
		chain = append(chain, position.Link{From: r.Uvarint(math.MaxUint64), At: r.Varint()})
	}
	return chain
}

// maxClock bounds the saved times of a session, so that nothing overflows.
const maxClock = 1 << 50

// readHead reads what appendHead wrote.
func readHead(r *packed.Reader, format byte) *snapshot {
	s := &snapshot{version: r.Varint(), taken: r.Varint(), clock: 1}
	for range r.Count() {
		s.lineage = append(s.lineage,
			lineage.Entry{Epoch: r.Varint(), Start: r.Varint(), ID: r.Uvarint(math.MaxUint64)})
	}
	if format > 1 {
		s.delivery, s.unlisted = r.Uvarint(math.MaxUint64), map[int64]issuer{}
		for range r.Count() {
			epoch := r.Varint()
			s.unlisted[epoch] = issuer{shared: r.Varint(), key: r.Uvarint(math.MaxUint64)}
		}
		s.last = r.Uvarint(1) == 1
	}
	if format > 2 {
		s.history = position.History{ID: r.Uvarint(math.MaxUint64), At: r.Varint(), Time: r.Varint()}
		if s.last {
			s.locks = readLocks(r)
		}
	}
	if format > 3 {
		s.chain = readChain(r)
		s.clock = int64(r.Uvarint(maxClock))
	}
	return s
}

const (
	firstRecord = len(magic) + 1 // where it begins
	lengthSize  = 4              // of a record's length
	// A new base is taken when the changes are larger than twice the old one, and spareBytes. So the bases add at most
	// half to the bytes that are written.
	changesPerBase, spareBytes = 2, 64 << 10
)

// needsBase reports whether the snapshot after s starts anew. It does after none.
func (s *snapshot) needsBase() bool {
	return s.data == nil || len(s.data)-s.base > changesPerBase*s.base+spareBytes
}

// checksum returns the last checksum in the first size bytes of a snapshot, or 0 if there is none.
func checksum(data []byte, size int) uint32 {
	if size < crc32.Size {
		return 0
	}
	return binary.BigEndian.Uint32(data[size-crc32.Size:])
}

func (s *snapshot) checksum() uint32 { return checksum(s.data, len(s.data)) }

// continues reports whether s begins with the snapshot that has this size and this checksum.
func (s *snapshot) continues(size int64, sum uint32) bool {
	return s.format() == format && size >= int64(s.base) && size <= int64(len(s.data)) &&
		checksum(s.data, int(size)) == sum
}

// write makes the data of s from a record that follows the previous snapshot. After none, the record is a base.
func (s *snapshot) write(previous *snapshot, body []byte) {
	b, head := previous.data, s.appendHead(nil, format)
	if b == nil {
		b = append([]byte(magic), format)
	}
	b = append(append(binary.BigEndian.AppendUint32(b, uint32(len(head)+len(body))), head...), body...)
	s.data = binary.BigEndian.AppendUint32(b, crc32.Update(previous.checksum(), castagnoli, b[len(previous.data):]))
	s.base = cmp.Or(previous.base, len(s.data))
}

// nextRecord returns the record that follows the first size bytes of data, and where it ends. The end is 0 if no
// complete record follows. An older format counts as one record.
func nextRecord(data []byte, size int) (record []byte, end int) {
	from, to := max(size, firstRecord), len(data)-crc32.Size
	if data[len(magic)] == format {
		if from += lengthSize; from > to || int64(binary.BigEndian.Uint32(data[from-lengthSize:])) > int64(to-from) {
			return nil, 0
		}
		to = from + int(binary.BigEndian.Uint32(data[from-lengthSize:]))
	}
	if from > to || crc32.Update(checksum(data, size), castagnoli, data[size:to]) != binary.BigEndian.Uint32(data[to:]) {
		return nil, 0
	}
	return data[from:to], to + crc32.Size
}

var errDamaged = durable.ErrCorrupt.WithMsg("the snapshot has a wrong magic, format or checksum")

// parseSnapshot checks data and reads its last head. It leaves out all from the first damaged record on, which may be
// the rest of an interrupted write.
func parseSnapshot(data []byte) (*snapshot, error) { return new(snapshot).extend(data) }

// extend is parseSnapshot for data that begins with the data of s. At least one further record must follow.
func (s *snapshot) extend(data []byte) (*snapshot, error) {
	if len(data) < firstRecord || !bytes.HasPrefix(data, []byte(magic)) || data[len(magic)]-1 >= format {
		return nil, errDamaged
	}
	var last []byte
	size, base := len(s.data), s.base
	for record, end := nextRecord(data, size); end > 0; record, end = nextRecord(data, size) {
		last, size, base = record, end, cmp.Or(base, end)
	}
	if size == len(s.data) {
		return nil, errDamaged
	}
	r := packed.NewReader(last, false)
	next := readHead(r, data[len(magic)])
	next.data, next.base = data[:size], base
	return next, r.Err()
}
