package client

import "github.com/tandemlog/tandem/pkg/errdefs"

// ErrArchiveUnavailable says that a read needs the archive, which has not answered in time. The node itself is fine,
// and the call can be repeated.
var ErrArchiveUnavailable = errdefs.New(errdefs.Unavailable, "ARCHIVE_UNAVAILABLE", "the archive has not answered")

// Oldest returns the first offset of a queue that can be read, from the log or the archive. It is 0 while the node does
// not know where its archive begins.
func Oldest(q *Queue) int64 { return q.GetMinQueueOffset() - q.GetArchived() }
