package waiting

import (
	"bytes"
	"container/heap"
	"encoding/binary"
	"hash/crc32"

	"github.com/tandemlog/tandem/pkg/ieeecrc"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

const (
	snapshotMagic = 0x54574933 // "TWI3"
	// magicWithoutOutcomes marks snapshots of version 0.4.0, whose pages lack the outcomes.
	magicWithoutOutcomes = 0x54574932 // "TWI2"
	// magicWithoutGroups marks snapshots of versions 0.2.0 and 0.3.0, which also lack the retries of consumer groups.
	magicWithoutGroups = 0x54574931 // "TWI1"
)

// snapshotNames are written in turn: the older snapshot serves when the log has lost its end.
var snapshotNames = [2]string{"snapshot-a", "snapshot-b"}

// recordIdentity identifies the last record that a snapshot covers, and so its log.
type recordIdentity struct {
	Offset, StoreTimestamp int64
	Size                   int32
	BodyCRC                uint32
}

func identityOf(v *record.View) recordIdentity {
	return recordIdentity{v.PhysicalOffset, v.StoreTimestamp, v.Size, v.BodyCRC}
}

type snapshotHead struct {
	Magic, Queues uint32
	Salt          uint64
	Anchor        recordIdentity
	Progress      progress
}

// snapshot returns the table's pages as the content of a file, and the names of the files of their entries.
func (t *Table) snapshot(at recordIdentity) (b []byte, files map[string]bool) {
	t.mu.Lock()
	t.prune()
	parts := []any{snapshotHead{snapshotMagic, uint32(len(t.lists)), t.files.salt, at, t.progress}}
	var pages []page
	for _, q := range t.queues() {
		parts = append(parts, t.lists[q].last)
		for _, p := range t.lists[q].pages {
			pages = append(pages, *p)
		}
	}
	retries := t.groups.appendTo(nil)
	t.mu.Unlock()
	for _, part := range append(parts, retries) {
		b, _ = binary.Append(b, binary.BigEndian, part) // fails only for types without a fixed size
	}
	files = map[string]bool{}
	for i := range pages {
		p := &pages[i]
		b, _ = binary.Append(b, binary.BigEndian, &p.savedPage)
		if p.First.Queue == Halves {
			b, _ = binary.Append(b, binary.BigEndian, &p.outcomes)
		}
		files[fileName(p.First)] = true
	}
	return binary.BigEndian.AppendUint32(b, ieeecrc.Sum(b)), files
}

// loadSnapshot returns nil when b is not what snapshot has made.
func loadSnapshot(files entryFiles, b []byte) (*Table, recordIdentity) {
	n := len(b) - crc32.Size
	if n < 0 || ieeecrc.Sum(b[:n]) != binary.BigEndian.Uint32(b[n:]) {
		return nil, recordIdentity{}
	}
	r := bytes.NewReader(b[:n])
	var head snapshotHead
	if binary.Read(r, binary.BigEndian, &head) != nil || head.Magic < magicWithoutGroups || head.Magic > snapshotMagic {
		return nil, recordIdentity{}
	}
	files.salt = head.Salt
	t := newTable(files)
	t.progress, t.end = head.Progress, head.Anchor.Offset+int64(head.Anchor.Size)
	t.lacksSerials = head.Magic <= magicWithoutOutcomes
	for range head.Queues {
		l := &pageList{}
		if binary.Read(r, binary.BigEndian, &l.last) != nil {
			return nil, recordIdentity{}
		}
		t.lists[l.last.Queue] = l
	}
	if t.lacksGroups = head.Magic == magicWithoutGroups; !t.lacksGroups && t.groups.read(r) != nil {
		return nil, recordIdentity{}
	}
	for r.Len() > 0 {
		p := &page{}
		err := binary.Read(r, binary.BigEndian, &p.savedPage)
		if err == nil && p.First.Queue == Halves && !t.lacksSerials {
			err = binary.Read(r, binary.BigEndian, &p.outcomes)
		}
		q, l := p.First.Queue, t.lists[p.First.Queue]
		if err != nil || l == nil || p.First.QueueOffset&^maxQueueOffset != 0 {
			return nil, recordIdentity{}
		}
		l.pages = append(l.pages, p)
		if !p.closed() {
			t.open[q.Kind()] += p.Open.count()
			heap.Push(&t.heaps[q.task()], p)
		}
	}
	return t, head.Anchor
}
