package storageclient

import (
	"context"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
)

// WatchBounds calls changed with the bounds of all queues, also of lite topics, and then with those that change, until
// the stream ends. With more, the next call continues the list. It leaves out what the storage shows after an epoch:
// this node learns of the next one a moment late, and the next coordinator would hand out those messages again. The
// storage pauses after each list, and collects the changes meanwhile.
func (q *Client) WatchBounds(
	ctx context.Context, epoch int64, pause time.Duration, changed func(ends BoundsByTopic, more bool),
) error {
	req := &storagev1.WatchQueuesRequest{WithLite: true, Pause: durationpb.New(pause)}
	err := q.watchQueues(ctx, req, func(resp *storagev1.WatchQueuesResponse) {
		if resp.GetEpoch() <= epoch {
			ends := BoundsByTopic{}
			ends.add(resp.GetQueues())
			delete(ends, liteexpiry.Topic)
			if n := resp.GetLiteExpiries(); n > 0 { // each answer says which expiries come before it
				ends[liteexpiry.Topic] = map[int32]Bounds{0: {Max: n}}
			}
			changed(ends, resp.GetMore())
		}
	})
	return grpcx.FromStatus(err)
}

func (e BoundsByTopic) add(queues []*storagev1.Queue) {
	for _, x := range queues {
		if e[x.GetTopic()] == nil {
			e[x.GetTopic()] = map[int32]Bounds{}
		}
		beyond := x.GetArchivedBeyond()
		e[x.GetTopic()][x.GetQueueId()] = Bounds{
			Min: x.GetMinQueueOffset() - x.GetArchived(), Max: x.GetMaxQueueOffset() - beyond,
			ArchivedCount: x.GetArchived() - beyond, MinUnknown: x.GetArchiveUnknown(), ArchivedAfterMax: beyond,
			DeletedBelow: x.GetDeletedBelow(),
		}
	}
}

// LogState says how far a master has written and replicated its commit log, and how many slaves its puts wait for.
type LogState struct {
	FirstOffset, ReadableOffset int64 // offsets of the log, in bytes
	RequiredAcks, InSyncSlaves  int32 // numbers of slaves
	IsAsyncMaster               bool  // Puts do not wait for the required slaves.
	// HasWitness says that the broker group is a pair with a witness. With ConfirmsAlone, puts wait for no slave.
	HasWitness, ConfirmsAlone bool
	// WrittenOffset is the log's end, and ConfirmedOffset is the highest offset at a slave that may become master. A witness lets no
	// node become master that lacks a readable message, so there it is at least ReadableOffset.
	WrittenOffset, ConfirmedOffset int64
	// DispatchedOffset is how far the log is in the consume queues. A later backup or restore point reaches that far.
	DispatchedOffset int64
	// SlaveOffsets has how far each slave that is in sync has the log, the highest offset first.
	SlaveOffsets []int64
	// OldestStoredAt is the store time of the log's first message, or nil if it is not known.
	OldestStoredAt *timestamppb.Timestamp
}

// OffsetAtSlaves returns how far at least n slaves are known to have the log.
func (l LogState) OffsetAtSlaves(n int) int64 {
	switch {
	case n == 0:
		return math.MaxInt64
	case n > len(l.SlaveOffsets):
		return 0
	}
	return l.SlaveOffsets[n-1]
}

// LogState asks the storage for the offsets of its commit log and for the progress of its slaves.
func (q *Client) LogState(ctx context.Context) (LogState, error) {
	st, err := q.adminClient.Status(ctx, &storagev1.StatusRequest{})
	marks, witness := st.GetWatermarks(), st.GetFailover().GetWitness()
	log := LogState{
		FirstOffset: marks.GetFirstOffset(), ReadableOffset: marks.GetReadableOffset(),
		WrittenOffset: marks.GetWrittenOffset(), RequiredAcks: st.GetRequiredAcks(), InSyncSlaves: st.GetInSyncSlaves(),
		DispatchedOffset: marks.GetDispatchedOffset(), IsAsyncMaster: st.GetRole() == storagev1.Role_ROLE_ASYNC_MASTER,
		HasWitness: witness != nil, ConfirmsAlone: witness.GetAlone(),
		OldestStoredAt: st.GetRetention().GetOldestStoredAt(),
	}
	if log.HasWitness {
		log.ConfirmedOffset = log.ReadableOffset
	}
	for _, slave := range st.GetSlaves() {
		if slave.GetInSync() && !slave.GetLegacy() {
			log.ConfirmedOffset = max(log.ConfirmedOffset, slave.GetAckedOffset())
			log.SlaveOffsets = append(log.SlaveOffsets, slave.GetAckedOffset())
		}
	}
	slices.Sort(log.SlaveOffsets)
	slices.Reverse(log.SlaveOffsets)
	return log, err
}

// LogEnd returns the end of the log, in bytes.
func (q *Client) LogEnd(ctx context.Context) (int64, error) {
	log, err := q.LogState(tracing.Untraced(ctx))
	return log.WrittenOffset, err
}

// HasMasterLogUpTo reports whether the storage responds, and has the log of a master with this epoch history up to an
// end.
func (q *Client) HasMasterLogUpTo(ctx context.Context, master epochs.History, end int64) bool {
	st, err := q.adminClient.Status(tracing.Untraced(ctx), &storagev1.StatusRequest{})
	shared := epochs.FromProto(st.GetEpochs()).SharedPrefixEnd(master.Last().Epoch, []epochs.History{master})
	return err == nil && min(shared, st.GetWatermarks().GetWrittenOffset()) >= end
}
