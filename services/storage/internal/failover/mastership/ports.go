package mastership

import (
	"context"

	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
)

// Log is the commit log. A truncation closes its watermarks with watermark.ErrTruncated and makes new ones.
type Log interface {
	LogReader
	Written() *watermark.Mark
	Flushed() *watermark.Mark
	Readable() *watermark.Mark
	FileSize() int64
	// RecordStart returns the last log offset at or below offset at which a record begins or the last one ends.
	RecordStart(offset int64) (int64, error)
	SetReadable(n int64)
	// Ready returns an error while a truncation is unfinished. Nothing may be appended until then.
	Ready() error
	FlushNow(ctx context.Context) (int64, error)
	// YieldDisk has a long flush pause for a moment, so that small saves do not wait behind it.
	YieldDisk()
	// MarkComplete records that the log has regained what it lost in a crash of the machine.
	MarkComplete() error
	// CompleteEnd returns the end of the last complete record.
	CompleteEnd() (int64, error)
	SetAhead(on bool)
	// Health returns the fields of epoch.DiskHealth without waiting for the disk.
	Health() (full, busy bool, done int64)

	// The following methods remove bytes. Their effect is durable when they return.

	// Rollback copies [to, End) to rollback/ before a Truncate or Reset. It fails with ROLLBACK_FULL if that folder would
	// hold more than keep bytes.
	Rollback(to, epoch, keep int64) error
	Truncate(to int64) error
	Reset(start int64) error
	// Adopt gives an empty log another file size, in bytes.
	Adopt(fileSize int64) error
}

// SlaveLinks are the links to slaves, and what they confirm. Shut and Revoke wait until the links have stopped.
type SlaveLinks interface {
	// Prepare does the slow work that must precede Open, such as building queues. It fails if ctx ends first.
	Prepare(ctx context.Context) error
	// Open begins an epoch: reports below ownStart confirm nothing. Shut ends it, all links and all waiting puts.
	Open(ownStart int64)
	Shut(reason error)
	Grant(g replication.Grant) (token LinkToken, gone <-chan struct{}, err error)
	Revoke(nodeID int64, reason error)
	// Expect has puts wait a moment for a slave that is about to replace its link.
	Expect(nodeID int64)
	// Acked returns the watermark of what k slaves have confirmed in this epoch.
	Acked(k int) *watermark.Mark
	InSync() int
	// InSyncChanged counts the changes of InSync.
	InSyncChanged() *watermark.Mark
}

// LogStartSeeder fetches what a node has to know of the bytes before its log.
type LogStartSeeder interface {
	// Seed is called before an empty log that begins at first, above 0, gets bytes from the upstream at addr. What it
	// fetches is durable on return.
	Seed(ctx context.Context, addr string, first int64) error
}

// Retention removes old files of the log, once later records have moved or delivered the messages that waited in them.
type Retention interface {
	// Pause keeps all files until resume is called.
	Pause() (resume func())
	// ReopensRemoved reports whether a truncation would make a delayed message wait again whose file is removed.
	ReopensRemoved(to int64) (bool, error)
}

// LinkToken authorises one replication connection.
type LinkToken = [16]byte

// Replicator appends an upstream's replication stream to the log. Pull always returns the error that has ended it.
type Replicator interface {
	Pull(ctx context.Context, a replication.StreamArgs) error
}

// FollowStream is a control stream. Recv ends when ctx of Follow does, or after Close.
type FollowStream interface {
	Recv() (epoch.FollowAnswer, error)
	Close()
}

// Peers makes the gRPC calls to other storages.
type Peers interface {
	Promise(ctx context.Context, addr string, p epoch.PromiseRequest) (epoch.PeerState, error)
	Follow(ctx context.Context, addr string, r epoch.FollowRequest) (FollowStream, error)
	RangeChecksum(ctx context.Context, addr string, from, to, blockSize int64) (sums []uint32, upTo int64, err error)
	// Drain returns the end of the master's log, which holds its puts back until release is called or ctx ends.
	Drain(ctx context.Context, addr string, r epoch.DrainRequest) (end int64, release func(), err error)
	// TakeOver returns the number of the epoch that the slave has begun in place of r's epoch.
	TakeOver(ctx context.Context, addr string, r epoch.DrainRequest) (int64, error)
}
