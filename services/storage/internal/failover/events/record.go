package events

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
)

// RecordChange implements mastership.History.
func (j *Journal) RecordChange(c mastership.MasterChange) {
	j.record(c.At, &storagev1.Event{
		Kind: storagev1.EventKind(c.Kind), Cause: c.Cause, Node: j.address, Epoch: c.Epoch.Number, EpochId: c.Epoch.ID,
		PreviousMaster: c.PreviousMaster, Voters: c.Voters, TraceId: c.TraceID, Pause: between(c.PausedAt, c.ResumedAt),
	})
}

// RecordTruncation implements mastership.History.
func (j *Journal) RecordTruncation(t mastership.Truncation) {
	j.record(time.Now(), &storagev1.Event{
		Kind: storagev1.EventKind_EVENT_KIND_TRUNCATION, Cause: t.Cause, Node: j.address,
		Epoch: t.Epoch.Number, EpochId: t.Epoch.ID, TruncatedBytes: t.Bytes,
	})
}

// between returns nil if one of the times is not known.
func between(from, to time.Time) *durationpb.Duration {
	if from.IsZero() || to.IsZero() {
		return nil
	}
	return durationpb.New(to.Sub(from))
}
