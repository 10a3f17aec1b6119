package queuefile

import (
	"errors"
	"io/fs"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Errors of this package. Errors of the file system come through wrapped.
var (
	// ErrSize says that a queue file's length or name does not fit the size of queue files.
	ErrSize = errdefs.New(errdefs.FailedPrecondition, "QUEUE_FILE_SIZE", "a queue file has another length than the others")
	// ErrSync says that a sync has failed. The process must restart, and not try again.
	ErrSync = errdefs.New(errdefs.DataLoss, "QUEUE_SYNC_FAILED", "the disk failed to make queues durable")
	// ErrClosed says that the pool was closed.
	ErrClosed = errdefs.New(errdefs.Unavailable, "QUEUES_CLOSED", "the queues are closed")
)

func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }
