package snapshot

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/position"
)

func (s *Snapshot) appendHead(b []byte, format byte) []byte {
	b = binary.AppendVarint(binary.AppendVarint(b, s.Version), s.Taken)
	b = binary.AppendUvarint(b, uint64(len(s.Lineage)))
	for _, e := range s.Lineage {
		b = binary.AppendUvarint(binary.AppendVarint(binary.AppendVarint(b, e.Epoch), e.Start), e.ID)
	}
	if format == 1 {
		return b
	}
	b = binary.AppendUvarint(binary.AppendUvarint(b, s.Delivery), uint64(len(s.Unlisted)))
	for _, epoch := range slices.Sorted(maps.Keys(s.Unlisted)) {
		by := s.Unlisted[epoch]
		b = binary.AppendUvarint(binary.AppendVarint(binary.AppendVarint(b, epoch), by.Shared), by.Key)
	}
	b = append(b, byte(instrument.OneIf(s.Last)))
	if format == 2 {
		return b
	}
	b = binary.AppendVarint(binary.AppendVarint(binary.AppendUvarint(b, s.History.ID), s.History.LogOffset), s.History.Time)
	if s.Last {
		b = s.Locks.append(b)
	}
	if format == 3 {
		return b
	}
	return binary.AppendUvarint(appendChain(b, s.Chain), uint64(s.Clock))
}

func appendChain(b []byte, chain position.TruncationChain) []byte {
	b = binary.AppendUvarint(b, uint64(len(chain)))
	for _, link := range chain {
		b = binary.AppendVarint(binary.AppendUvarint(b, link.PreviousID), link.LogOffset)
	}
	return b
}

func readChain(r *packed.Reader) (chain position.TruncationChain) {
	for range r.Uvarint(position.MaxTruncations) {
		chain = append(chain, position.ChainLink{PreviousID: r.Uvarint(math.MaxUint64), LogOffset: r.Varint()})
	}
	return chain
}

// maxClock bounds the saved times of a session, so that nothing overflows.
const maxClock = 1 << 50

// readHead reads what appendHead wrote.
func readHead(r *packed.Reader, format byte) *Snapshot {
	s := &Snapshot{Version: r.Varint(), Taken: r.Varint(), Clock: 1}
	for range r.Count() {
		s.Lineage = append(s.Lineage,
			epochs.Entry{Epoch: r.Varint(), Start: r.Varint(), ID: r.Uvarint(math.MaxUint64)})
	}
	if format > 1 {
		s.Delivery, s.Unlisted = r.Uvarint(math.MaxUint64), map[int64]Issuer{}
		for range r.Count() {
			epoch := r.Varint()
			s.Unlisted[epoch] = Issuer{Shared: r.Varint(), Key: r.Uvarint(math.MaxUint64)}
		}
		s.Last = r.Uvarint(1) == 1
	}
	if format > 2 {
		s.History = position.LastTruncation{ID: r.Uvarint(math.MaxUint64), LogOffset: r.Varint(), Time: r.Varint()}
		if s.Last {
			s.Locks = readLocks(r)
		}
	}
	if format > 3 {
		s.Chain = readChain(r)
		s.Clock = int64(r.Uvarint(maxClock))
	}
	return s
}

func (s *Locks) append(b []byte) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(s.Doubt)), uint64(len(s.Held)))
	for _, l := range s.Held {
		b = binary.AppendUvarint(appendNames(b, l.Group, l.Topic), uint64(l.QueueID))
		b = packed.AppendText(packed.AppendText(b, l.ClientID), l.Address)
		b = binary.AppendUvarint(b, uint64(l.Age))
	}
	return b
}

func readLocks(r *packed.Reader) *Locks {
	s := &Locks{Doubt: int64(r.Uvarint(MaxDoubt))}
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		s.Held = append(s.Held, Lock{
			Group: r.Text(), Topic: r.Text(), QueueID: int32(r.Uvarint(math.MaxInt32)),
			ClientID: r.Text(), Address: r.Text(), Age: int64(r.Uvarint(MaxLockAge)),
		})
	}
	return s
}
