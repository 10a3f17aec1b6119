package store

import (
	"context"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// Archive has the messages that retention has removed from the log. Its methods may be called concurrently.
//
// It answers for the node's own history, and for a queue only since its topic was last created. It says that a message
// is absent only if it knows all segments and gaps below the log's present first offset. On any doubt it returns
// ErrArchiveUnavailable, because consumers skip an absent message for good.
//
// A method with a context answers from memory if it can, even if the context has ended. Otherwise it starts a fetch,
// waits for it until the context ends, and then returns ErrArchiveUnavailable. The fetch goes on, so that a later call
// finds its result. Callers repeat often, so calls share a fetch, and a failed one is repeated only after a pause.
type Archive interface {
	// First returns the lowest archived offset of a queue, or NotArchived. known is false until the catalogue is loaded.
	// It is called for every read, so it answers from memory and never waits.
	First(topic string, queueID int32) (first int64, known bool)
	// Read returns the records from a queue offset to the end of their block. If the offset has expired or lies in a
	// recorded gap, it returns the next block, or else First is NotArchived. For a damaged block it returns
	// ErrArchiveDamaged, and First says where the damage begins, at queueOffset or later.
	Read(ctx context.Context, topic string, queueID int32, queueOffset int64) (Archived, error)
	// Record returns the record that starts at an offset of the log. The bytes are shared and never change. It returns
	// nil if the offset has expired or lies in a recorded gap, ErrNoRecord if no record starts there, and
	// ErrArchiveDamaged.
	Record(ctx context.Context, offset int64) ([]byte, error)
	// SearchByTime returns the offset of the first archived message of a queue that was stored at or after storeTime, in
	// ms since 1970, or NotArchived. If that message may be in a damaged block, it returns the block's first offset.
	SearchByTime(ctx context.Context, topic string, queueID int32, storeTime int64) (int64, error)
	// FirstAfterLogOffset returns the offset of the first archived message of a queue that may end after an offset of the
	// log, or NotArchived. It may be too low by the messages of one segment. It makes no request to the bucket.
	FirstAfterLogOffset(ctx context.Context, topic string, queueID int32, offset int64) (int64, error)
	// Changed returns a channel that is closed when First may answer differently than before the call: when the
	// catalogue has been loaded, and when blocks have expired. New segments need not close it.
	Changed() <-chan struct{}
}

// NotArchived stands for a queue offset where the archive has no such message. It is above every offset.
const NotArchived = int64(1<<63 - 1)

// Archived are records of one queue with consecutive queue offsets.
type Archived struct {
	// First is the queue offset of Records[0].
	First int64
	// Records are as they were in the log. They are shared and never change, and the store checks and copies them.
	Records [][]byte
}

// Errors of an Archive.
var (
	// ErrArchiveUnavailable says that the archive cannot answer now. The reader asks again and skips nothing.
	ErrArchiveUnavailable = errdefs.New(errdefs.Unavailable, "ARCHIVE_UNAVAILABLE",
		"the message is only in the archive, which has not answered yet").
		WithRemedy("try again; `tandemctl status` says whether the archive fails")
	// ErrArchiveDamaged says that a block has other bytes than its index states, or that a record in it is damaged.
	ErrArchiveDamaged = errdefs.New(errdefs.DataLoss, record.ErrCorrupt.Reason, "the record is damaged in the archive").
				WithRemedy("find the object with `tandemctl archive verify` and put a copy back, or skip the message")
)

// SetArchive makes the store read old messages from an archive. It is called at most once, before the first read.
func (s *Store) SetArchive(a Archive) { s.archive = a }
