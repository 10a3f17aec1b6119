package snapshot

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/groupmeta"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/packed"
	"github.com/tandemlog/tandem/services/internal/position"
)

const progressFormat = 1

// BackupProgress is what an archive or a backup keeps of the consumer groups besides their offsets.
type BackupProgress struct {
	TruncationChain position.TruncationChain
	TruncationID    uint64
	Broadcasters    groupmeta.Broadcasters
	RetentionLosses groupmeta.RetentionLosses
	// Subscriptions have one queue each.
	Subscriptions []Subscription
}

// EncodeProgress returns the bytes of a BackupProgress, or nil if it is empty. The queues come from AppendForBackup.
func EncodeProgress(chain position.TruncationChain, truncationID uint64, n *groupmeta.Metadata, queues []byte) []byte {
	if len(queues) == 0 && len(chain) == 0 && n.Losses.Len() == 0 {
		return nil
	}
	b := appendTruncationChain(binary.AppendUvarint([]byte{progressFormat}, uint64(time.Now().UnixMilli())), chain)
	if len(chain) > 0 { // Without this state, each broadcasting consumer would go back to the oldest truncation.
		b = n.Broadcasters.AppendAll(binary.AppendUvarint(b, truncationID))
	}
	return append(n.Losses.AppendAll(b), queues...)
}

// AppendForBackup appends the listed queues without their leases. The coordinator's clock shows now.
func (s Subscription) AppendForBackup(b []byte, now int64) []byte {
	for _, q := range s.Queues {
		b = binary.AppendUvarint(appendNames(b, s.Group, s.Topic), uint64(max(s.LastRetryLogEnd, 0)))
		b = q.AppendForBackup(binary.AppendUvarint(binary.AppendUvarint(b, uint64(q.Source)), uint64(q.ID)), now)
	}
	return b
}

// ParseProgress reads the result of EncodeProgress, or returns an empty BackupProgress and an error. The coordinator's
// clock shows now, and resets returns the reset epoch of a restored offset.
func ParseProgress(data []byte, now int64, resets func(groupmeta.Queue) uint32) (*BackupProgress, error) {
	e := new(BackupProgress)
	if len(data) == 0 {
		return e, nil
	}
	r := packed.NewReader(data, false)
	if format := r.Byte(); format != progressFormat {
		r.Failf("the progress of the groups has format %d", format)
	}
	written := now - max(time.Now().UnixMilli()-int64(r.Uvarint(maxClock)), 0)
	if e.TruncationChain = readTruncationChain(r); len(e.TruncationChain) > 0 {
		e.TruncationID = r.Uvarint(math.MaxUint64)
		e.Broadcasters.ReadAll(r)
	}
	e.RetentionLosses.ReadAll(r)
	for r.Left() > 0 && r.Err() == nil {
		x := Subscription{Group: r.Text(), Topic: r.Text(), LastRetryLogEnd: int64(r.Uvarint(math.MaxInt64))}
		q := x.getOrAddQueue(receipt.Source(r.Uvarint(uint64(receipt.Sources-1))), int32(r.Uvarint(entry.MaxQueues-1)))
		at := groupmeta.Queue{Group: x.Group, Topic: q.Source.Topic(x.Group, x.Topic), ID: q.ID}
		*q.Queue = inflight.ReadFromBackup(r, written, resets(at))
		e.Subscriptions = append(e.Subscriptions, x)
	}
	if r.Err() != nil {
		return new(BackupProgress), r.Err()
	}
	return e, nil
}
