package client

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// ErrArchiveUnavailable means that a read needs archived messages, and the archive has not answered in time. The node
// itself is healthy, and the call can be repeated.
var ErrArchiveUnavailable = errdefs.New(errdefs.Unavailable, "ARCHIVE_UNAVAILABLE", "the archive has not answered")

// Oldest returns the offset of the oldest readable message of a queue, whether that message is in the commit log or in
// the archive, the bucket or folder that keeps old parts of the log. It returns 0 while the node does not know yet
// where its archive begins.
func Oldest(q *Queue) int64 { return q.GetMinQueueOffset() - q.GetArchived() }

// GivenUpPast is the result of Admin.GiveUpArchivedPast. It has the size in bytes of the parts of the archived log in
// which messages are given up. After a dry run, it has the size that a real call would report.
type GivenUpPast = storagev1.GiveUpArchivedPastResponse

// GiveUpArchivedPast tells the master to give up the archived messages that it cannot find, so that consumers skip them
// instead of waiting for them. With dryRun, it changes nothing and only reports what would be given up.
func (a *Admin) GiveUpArchivedPast(ctx context.Context, dryRun bool) (*GivenUpPast, error) {
	ctx, cancel := a.c.bounded(ctx)
	defer cancel()
	resp, err := a.n.Admin.GiveUpArchivedPast(ctx, &storagev1.GiveUpArchivedPastRequest{ValidateOnly: dryRun})
	return resp, nodes.Explain(err, a.n.Addr)
}
