package storageclient

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// LogEnd returns the end of the log, in bytes.
func (q *Queues) LogEnd(ctx context.Context) (int64, error) {
	log, err := q.Log(tracing.Untraced(ctx))
	return log.Written, err
}

// HasLog reports whether the storage responds, and has the log of a master with this epoch history up to an end.
func (q *Queues) HasLog(ctx context.Context, master epochs.History, end int64) bool {
	st, err := q.admin.Status(tracing.Untraced(ctx), &storagev1.StatusRequest{})
	shared := epochs.FromProto(st.GetEpochs()).Shared(master.Last().Epoch, []epochs.History{master})
	return err == nil && min(shared, st.GetWatermarks().GetWrittenOffset()) >= end
}
