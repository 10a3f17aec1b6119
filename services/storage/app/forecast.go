package app

import (
	"context"
	"sort"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/retention"
)

// forecastDisk keeps the forecast of the disk current until ctx ends.
func (a *app) forecastDisk(ctx context.Context) {
	var trend retention.UsageTrend
	for backoff.Sleep(ctx, retention.SampleInterval) {
		own, used, free, err := a.log.Space()
		if err != nil || a.catchesUp() {
			trend = retention.UsageTrend{}
			a.stalls.forecast.Store(nil)
			continue
		}
		first, end := a.log.FirstOffset(), a.log.End()
		trend.Add(end, used-own)
		if a.cleaner != nil {
			trend.RecordHoldReason(a.cleaner.State().HoldReason)
		}
		in, rate := trend.ForecastDiskFull(a.workingPolicy(), retention.DiskUsage{
			Free: free, Preallocated: max(own-(end-first), 0), LogLength: end - first, FileSize: a.log.FileSize(),
			BytesOlderThan: func(age time.Duration) int64 { return a.bytesBefore(time.Now().Add(-age), first, end) },
		})
		var forecast *storagev1.DiskForecast
		if rate > 0 {
			forecast = &storagev1.DiskForecast{FullIn: durationpb.New(in), BytesPerSecond: rate}
		}
		a.stalls.forecast.Store(forecast)
	}
}

// catchesUp reports whether this node copies a backlog. That rate ends with the backlog, and predicts nothing.
func (a *app) catchesUp() bool {
	st := a.role.State()
	return !st.Role.IsMaster() && st.Upstream.End-a.log.End() >= int64(a.cfg.HASlaveFallbehindMax)
}

// workingPolicy is the policy of retention, or none while that cannot remove what is due.
func (a *app) workingPolicy() retention.Policy {
	if a.cleaner == nil {
		return retention.Policy{}
	}
	p, _ := a.cfg.policy() // the start has checked it
	reason := a.cleaner.State().HoldReason
	if reason == retention.ReasonFailed || reason == retention.ReasonMessagesWait && p.ForceDiskPercent == 0 {
		return retention.Policy{}
	}
	return p
}

// bytesBefore returns the bytes of the log's files whose messages were all stored before a time.
func (a *app) bytesBefore(at time.Time, first, end int64) int64 {
	size := a.log.FileSize()
	return size * int64(sort.Search(int((end-1-first)/size), func(i int) bool {
		begun, ok := a.log.FileStartTime(first + int64(i+1)*size) // a file is as old as the first record after it
		return !ok || begun.After(at)
	}))
}
