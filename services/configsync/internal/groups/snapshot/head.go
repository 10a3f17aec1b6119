package snapshot

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/packed"
	"github.com/tandemlog/tandem/services/internal/position"
)

func (s *Snapshot) appendHead(b []byte) []byte {
	b = binary.AppendVarint(binary.AppendVarint(b, s.Version), s.TakenAt)
	b = binary.AppendUvarint(b, uint64(len(s.Epochs)))
	for _, e := range s.Epochs {
		b = binary.AppendUvarint(binary.AppendVarint(binary.AppendVarint(b, e.Epoch), e.Start), e.ID)
	}
	b = binary.AppendUvarint(binary.AppendUvarint(b, s.LastDeliveryID), uint64(len(s.EmptyEpochIssuers)))
	for _, epoch := range slices.Sorted(maps.Keys(s.EmptyEpochIssuers)) {
		by := s.EmptyEpochIssuers[epoch]
		b = binary.AppendUvarint(binary.AppendVarint(binary.AppendVarint(b, epoch), by.SharedLogEnd), by.SigningKey)
	}
	b = append(b, byte(instrument.OneIf(s.IsFinal)))
	b = binary.AppendVarint(binary.AppendVarint(binary.AppendUvarint(b, s.LastTruncation.ID),
		s.LastTruncation.LogOffset), s.LastTruncation.Time)
	if s.IsFinal {
		b = s.Locks.append(b)
	}
	return binary.AppendUvarint(appendTruncationChain(b, s.TruncationChain), uint64(s.UptimeMs))
}

func appendTruncationChain(b []byte, chain position.TruncationChain) []byte {
	b = binary.AppendUvarint(b, uint64(len(chain)))
	for _, link := range chain {
		b = binary.AppendVarint(binary.AppendUvarint(b, link.PreviousID), link.LogOffset)
	}
	return b
}

func readTruncationChain(r *packed.Reader) (chain position.TruncationChain) {
	for range r.Uvarint(position.MaxTruncations) {
		chain = append(chain, position.TruncationLink{PreviousID: r.Uvarint(math.MaxUint64), LogOffset: r.Varint()})
	}
	return chain
}

// maxClock bounds the saved times of a session, so that nothing overflows.
const maxClock = 1 << 50

// readHead reads what appendHead wrote, or the shorter head of an earlier format.
func readHead(r *packed.Reader, format byte) *Snapshot {
	s := &Snapshot{Version: r.Varint(), TakenAt: r.Varint(), UptimeMs: 1}
	for range r.Count() {
		s.Epochs = append(s.Epochs,
			epochs.Entry{Epoch: r.Varint(), Start: r.Varint(), ID: r.Uvarint(math.MaxUint64)})
	}
	if format > 1 {
		s.LastDeliveryID, s.EmptyEpochIssuers = r.Uvarint(math.MaxUint64), map[int64]ReceiptIssuer{}
		for range r.Count() {
			epoch := r.Varint()
			s.EmptyEpochIssuers[epoch] = ReceiptIssuer{SharedLogEnd: r.Varint(), SigningKey: r.Uvarint(math.MaxUint64)}
		}
		s.IsFinal = r.Uvarint(1) == 1
	}
	if format > 2 {
		s.LastTruncation = position.LastTruncation{
			ID: r.Uvarint(math.MaxUint64), LogOffset: r.Varint(), Time: r.Varint(),
		}
		if s.IsFinal {
			s.Locks = readLocks(r)
		}
	}
	if format > 3 {
		s.TruncationChain = readTruncationChain(r)
		s.UptimeMs = int64(r.Uvarint(maxClock))
	}
	return s
}

func (s *Locks) append(b []byte) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(s.RecoveryLeftMs)), uint64(len(s.Held)))
	for _, l := range s.Held {
		b = binary.AppendUvarint(appendNames(b, l.Group, l.Topic), uint64(l.QueueID))
		b = packed.AppendText(packed.AppendText(b, l.ClientID), l.Address)
		b = binary.AppendUvarint(b, uint64(l.SinceRenewalMs))
	}
	return b
}

func readLocks(r *packed.Reader) *Locks {
	s := &Locks{RecoveryLeftMs: int64(r.Uvarint(MaxLockRecovery))}
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		s.Held = append(s.Held, Lock{
			Group: r.Text(), Topic: r.Text(), QueueID: int32(r.Uvarint(math.MaxInt32)),
			ClientID: r.Text(), Address: r.Text(), SinceRenewalMs: int64(r.Uvarint(MaxLockAge)),
		})
	}
	return s
}
