package archivedrange

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

var errNoURL = store.ErrArchiveUnavailable.
	WithMsg("the message is only in the archive, and this node has no archive.url").
	WithRemedy("`tandemctl status` names the archive")

// Unreachable is the store.Archive of a node without archive.url. It is empty unless the log has an archived past, and
// then it makes each reader of older messages wait.
type Unreachable struct{ *Keeper }

func (u Unreachable) refusal() error {
	if _, exists := u.Older(); exists {
		return errNoURL
	}
	return nil
}

// Failure says why readers wait, or is nil.
func (u Unreachable) Failure() *storagev1.ArchiveFailure {
	if u.refusal() == nil {
		return nil
	}
	return &storagev1.ArchiveFailure{
		Reason:  "ARCHIVE_NEEDED",
		Message: "the log has older messages in an archive, but this node has no archive.url, so their consumers wait here",
		Remedy: "set archive.url to " + u.Note().GetUrl() + " and restart the node; to do without the archive and its " +
			"messages, remove the key from all nodes and run `tandemctl archive give-up`",
	}
}

// First implements store.Archive.
func (u Unreachable) First(string, int32) (int64, bool) { return store.NotArchived, u.refusal() == nil }

// Read implements store.Archive.
func (u Unreachable) Read(context.Context, string, int32, int64) (store.Archived, error) {
	return store.Archived{First: store.NotArchived}, u.refusal()
}

// Record implements store.Archive.
func (u Unreachable) Record(context.Context, int64) ([]byte, error) { return nil, u.refusal() }

// Search implements store.Archive.
func (u Unreachable) Search(context.Context, string, int32, int64) (int64, error) {
	return store.NotArchived, u.refusal()
}

// Beyond implements store.Archive.
func (u Unreachable) Beyond(context.Context, string, int32, int64) (int64, error) {
	return store.NotArchived, u.refusal()
}
