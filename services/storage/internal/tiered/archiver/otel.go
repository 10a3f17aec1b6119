package archiver

import (
	"context"
	"sync/atomic"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
)

// registerMetrics makes the instruments of this package, and has the bucket count its failures.
func (a *Archiver) registerMetrics() error {
	set, b := instrument.New(a.opts.Meter), &failureCountingBucket{Bucket: a.opts.Bucket}
	a.opts.Bucket = b
	set.Total("storage.archive.failed_requests", "{request}", "Requests to the archive that have failed.", b.failureCount.Load)
	set.Gauge("storage.archive.failing", "{node}", "1 while something is wrong with the archive; Status says what.",
		func() int64 { return instrument.OneIf(a.Status().GetFailure() != nil) })
	set.Gauges("storage.archive.behind", "By", "Bytes of the log that the archive lacks.",
		a.masterOnlyGauge((*storagev1.ArchiveStatus).GetBehindBytes))
	set.Gauges("storage.archive.delay", "s", "How long the first byte that the archive lacks has waited.",
		a.masterOnlyGauge(func(st *storagev1.ArchiveStatus) int64 { return st.GetBehind().GetSeconds() }))
	set.Gauges("storage.archive.size", "By", "Bytes of all objects in the archive.",
		a.masterOnlyGauge((*storagev1.ArchiveStatus).GetSizeBytes))
	set.Gauges("storage.archive.gaps", "{gap}", "Parts of the log that the archive has lost, within the restore window.",
		a.masterOnlyGauge(func(st *storagev1.ArchiveStatus) int64 { return int64(len(st.GetGaps())) }))
	return set.Err()
}

// masterOnlyGauge reads a gauge that only the node which uploads has.
func (a *Archiver) masterOnlyGauge(read func(*storagev1.ArchiveStatus) int64) func(instrument.Observe) {
	return func(observe instrument.Observe) {
		if st := a.Status(); st.GetUploads() {
			observe(read(st))
		}
	}
}

// failureCountingBucket is a bucket that counts the requests that fail, unless their caller has given up.
type failureCountingBucket struct {
	bucket.Bucket
	failureCount atomic.Int64
}

func (c *failureCountingBucket) countFailure(ctx context.Context, err error) error {
	if err != nil && ctx.Err() == nil {
		c.failureCount.Add(1)
	}
	return err
}

func (c *failureCountingBucket) Put(ctx context.Context, key string, data []byte) error {
	return c.countFailure(ctx, c.Bucket.Put(ctx, key, data))
}

func (c *failureCountingBucket) Get(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	data, err := c.Bucket.Get(ctx, key, offset, length)
	return data, c.countFailure(ctx, err)
}

func (c *failureCountingBucket) List(ctx context.Context, prefix, after string, each func(string, int64) bool) error {
	return c.countFailure(ctx, c.Bucket.List(ctx, prefix, after, each))
}

func (c *failureCountingBucket) Folders(ctx context.Context, parent string) ([]string, error) {
	names, err := c.Bucket.Folders(ctx, parent)
	return names, c.countFailure(ctx, err)
}

func (c *failureCountingBucket) Delete(ctx context.Context, key string) error {
	return c.countFailure(ctx, c.Bucket.Delete(ctx, key))
}
