package commitlog

import (
	"cmp"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/metric"
)

// Names in the folder of a storage, as RocketMQ has them; newFile is Tandem's.
const (
	logDir         = "commitlog"
	checkpointFile = "checkpoint"
	abortFile      = "abort"
	lockFile       = "lock"
	newFile        = "commitlog.new"
)

const (
	defaultFileSize = 1 << 30
	pageSize        = 4096 // unit of FlushLeastPages
	checkpointEvery = time.Second
	maxStale        = 1000 // ms by which a batch's clock may be behind the previous batch's
)

// Options of a Log; zero values get the defaults that are named.
type Options struct {
	// FileSize is the length of each file, bytes. 0: the length of the files in the folder, else 1 GiB. A size that
	// differs from the existing files is an error.
	FileSize int64
	// SyncFlush makes each group of appends durable at once; without it the three intervals below
	// hold (500 ms, 4 pages, 10 s).
	SyncFlush             bool
	FlushInterval         time.Duration // between looks at what is not flushed
	FlushLeastPages       int64         // pages of 4 KiB that are worth a flush
	FlushThoroughInterval time.Duration // after which any byte is
	// MaxUnflushedTime is how much of the disk's work FlushLimit lets be outstanding; 0: any. With SyncFlush it is
	// at most 300 ms, and never 0.
	MaxUnflushedTime time.Duration
	// Ahead is the first value of SetAhead.
	Ahead bool
	// Grace bounds the wait for readers' leases at a truncation (10 s).
	Grace time.Duration
	// BootID identifies this run of the machine, and of the disk (vfs.Run); it goes into the abort file. Empty: no crash
	// counts as one of the process alone.
	BootID string
	// Synced is called with the offset up to which the log has become durable, before Flushed shows it. It may be nil.
	Synced func(to int64)
	// Unreadable is called with the offset of the first page of each part of the log that the disk cannot read. It may be nil.
	Unreadable func(from, to int64)
	Now        func() time.Time
	Log        *slog.Logger
	Meter      metric.Meter
}

func (o Options) withDefaults() Options {
	o.FlushInterval = cmp.Or(o.FlushInterval, 500*time.Millisecond)
	o.FlushLeastPages = cmp.Or(o.FlushLeastPages, 4)
	o.FlushThoroughInterval = cmp.Or(o.FlushThoroughInterval, 10*time.Second)
	if o.SyncFlush {
		o.MaxUnflushedTime = min(cmp.Or(o.MaxUnflushedTime, syncFlushUnflushedTime), syncFlushUnflushedTime)
	}
	o.Grace = cmp.Or(o.Grace, 10*time.Second)
	if o.Now == nil {
		o.Now = time.Now
	}
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	o.Log = o.Log.With("component", "commitlog")
	return o
}
