package client

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// ErrArchiveUnavailable says that a read needs the archive, which has not answered in time. The node itself is fine,
// and the call can be repeated.
var ErrArchiveUnavailable = errdefs.New(errdefs.Unavailable, "ARCHIVE_UNAVAILABLE", "the archive has not answered")

// Oldest returns the first offset of a queue that can be read, from the log or the archive. It is 0 while the node does
// not know where its archive begins.
func Oldest(q *Queue) int64 { return q.GetMinQueueOffset() - q.GetArchived() }

// GivenUpPast says which archived messages a broker group gives up.
type GivenUpPast = storagev1.GiveUpArchivedPastResponse

// GiveUpArchivedPast has a master give up the archived messages that it cannot find, so that their consumers skip
// them. With dryRun it only says which these are.
func (a *Admin) GiveUpArchivedPast(ctx context.Context, dryRun bool) (*GivenUpPast, error) {
	ctx, cancel := a.c.bounded(ctx)
	defer cancel()
	resp, err := a.n.Admin.GiveUpArchivedPast(ctx, &storagev1.GiveUpArchivedPastRequest{ValidateOnly: dryRun})
	return resp, nodes.Explain(err, a.n.Addr)
}
