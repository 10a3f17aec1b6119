package coordinator

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"math"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/services/configsync/internal/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/lineage"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

const magic = "TDIF\x01"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// snapshot is the encoded state of all groups, with its head. It is not changed. The zero value is none.
type snapshot struct {
	version int64
	taken   int64 // milliseconds since 1970
	lineage lineage.List
	data    []byte
}

func (s *snapshot) epoch() int64 { return s.lineage.Last().Epoch }

func (s *snapshot) after(epoch, version int64) bool {
	return cmp.Or(cmp.Compare(s.epoch(), epoch), cmp.Compare(s.version, version)) > 0
}

func (s *snapshot) appendHead(b []byte) []byte {
	b = binary.AppendVarint(binary.AppendVarint(append(b, magic...), s.version), s.taken)
	b = binary.AppendUvarint(b, uint64(len(s.lineage)))
	for _, e := range s.lineage {
		b = binary.AppendUvarint(binary.AppendVarint(binary.AppendVarint(b, e.Epoch), e.Start), e.ID)
	}
	return b
}

func seal(b []byte) []byte { return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli)) }

// parseSnapshot checks data and reads its head. The reader is at the first subscription.
func parseSnapshot(data []byte) (*snapshot, *packed.Reader, error) {
	end := len(data) - crc32.Size
	if end < len(magic) || !bytes.HasPrefix(data, []byte(magic)) ||
		binary.BigEndian.Uint32(data[end:]) != crc32.Checksum(data[:end], castagnoli) {
		return nil, nil, durable.ErrCorrupt.WithMsg("the snapshot has a wrong magic or checksum")
	}
	r := packed.NewReader(data[len(magic):end], false)
	s := &snapshot{version: r.Varint(), taken: r.Varint(), data: data}
	for range r.Count() {
		s.lineage = append(s.lineage,
			lineage.Entry{Epoch: r.Varint(), Start: r.Varint(), ID: r.Uvarint(math.MaxUint64)})
	}
	return s, r, r.Err()
}

// saved is a subscription in a snapshot.
type saved struct {
	group, topic string
	queues       []*queue
}

func (s saved) append(b []byte, now int64) []byte {
	b = binary.AppendUvarint(packed.AppendText(packed.AppendText(b, s.group), s.topic), uint64(len(s.queues)))
	for _, q := range s.queues {
		b = q.Append(binary.AppendUvarint(binary.AppendUvarint(b, uint64(q.source)), uint64(max(q.id, 0))), now)
	}
	return b
}

// decode returns all subscriptions of a snapshot, or none. wall is the time since 1970 that now corresponds to.
func decode(data []byte, now, wall int64) (all []saved, err error) {
	head, r, err := parseSnapshot(data)
	for err == nil && r.Left() > 0 {
		s := saved{group: r.Text(), topic: r.Text()}
		for i, n := 0, r.Count(); i < n && r.Err() == nil; i++ {
			q := &queue{ //nolint:gosec // bounded
				source: receipt.Source(r.Uvarint(uint64(receipt.Sources - 1))),
				id:     int32(r.Uvarint(entry.MaxQueues - 1)),
			}
			if q.Queue = inflight.Read(r, now, wall-head.taken); i > 0 && s.queues[i-1].compare(q.source, q.id) >= 0 {
				r.Failf("queue %d is out of order", q.id)
			}
			s.queues = append(s.queues, q)
		}
		all, err = append(all, s), cmp.Or(r.Err(), entry.ValidateGroupName(s.group), entry.ValidateTopicName(s.topic))
	}
	if err != nil {
		return nil, err
	}
	return all, nil
}
