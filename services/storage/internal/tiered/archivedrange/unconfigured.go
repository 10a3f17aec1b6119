package archivedrange

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

var errNoURL = store.ErrArchiveUnavailable.
	WithMsg("the message is only in the archive, and this node has no archive.url").
	WithRemedy("`tandemctl status` names the archive")

// UnconfiguredArchive is the store.Archive of a node without archive.url. It is empty unless a range of the log has
// been archived, and then it makes each reader of older messages wait.
type UnconfiguredArchive struct{ *Tracker }

func (u UnconfiguredArchive) readError() error {
	if _, exists := u.RangeBeforeLocalLog(); exists {
		return errNoURL
	}
	return nil
}

// Failure says why readers wait, or is nil.
func (u UnconfiguredArchive) Failure() *storagev1.ArchiveFailure {
	if u.readError() == nil {
		return nil
	}
	return &storagev1.ArchiveFailure{
		Reason:  "ARCHIVE_NEEDED",
		Message: "the log has older messages in an archive, but this node has no archive.url, so their consumers wait here",
		Remedy: "set archive.url to " + u.Current().GetUrl() + " and restart the node; to do without the archive and its " +
			"messages, remove the key from all nodes and run `tandemctl archive give-up`",
	}
}

// First implements store.Archive.
func (u UnconfiguredArchive) First(string, int32) (int64, bool) {
	return store.NotArchived, u.readError() == nil
}

// Read implements store.Archive.
func (u UnconfiguredArchive) Read(context.Context, string, int32, int64) (store.Archived, error) {
	return store.Archived{First: store.NotArchived}, u.readError()
}

// Record implements store.Archive.
func (u UnconfiguredArchive) Record(context.Context, int64) ([]byte, error) {
	return nil, u.readError()
}

// SearchByTime implements store.Archive.
func (u UnconfiguredArchive) SearchByTime(context.Context, string, int32, int64) (int64, error) {
	return store.NotArchived, u.readError()
}

// FirstAfterLogOffset implements store.Archive.
func (u UnconfiguredArchive) FirstAfterLogOffset(context.Context, string, int32, int64) (int64, error) {
	return store.NotArchived, u.readError()
}
