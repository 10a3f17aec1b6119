package table

import "github.com/tandemlog/tandem/pkg/errdefs"

// These errors refuse another node's table or delta. The local table stays as it is.
var (
	// ErrAhead: a slave has offsets of an earlier epoch that its master has not adopted yet.
	ErrAhead = errdefs.New(errdefs.FailedPrecondition, "OFFSETS_AHEAD", "this node has offsets that the master lacks").
			WithRemedy("wait until the master has polled this node; if this lasts, check that the master can reach it")
	// ErrKind: a table or an entry of another kind.
	ErrKind = errdefs.New(errdefs.InvalidArgument, "WRONG_KIND", "not of this kind")
	// ErrOlder: the version is older than the local one.
	ErrOlder = errdefs.New(errdefs.FailedPrecondition, "OLDER_VERSION", "the table is older than the local one")
	// ErrOtherContent: two tables have the same version but different contents.
	ErrOtherContent = errdefs.New(errdefs.DataLoss, "OTHER_CONTENT", "the same version with another content")
	// ErrIncomplete: a table of which a part is missing.
	ErrIncomplete = errdefs.New(errdefs.DataLoss, "TABLE_NOT_WHOLE", "the table is not complete")
	// ErrEmpty: an empty table that does not say that its entries were deleted.
	ErrEmpty = errdefs.New(errdefs.FailedPrecondition, "EMPTY_TABLE", "an empty table does not replace one with entries")
	// ErrGap: a delta that does not begin at the local version.
	ErrGap = errdefs.New(errdefs.Aborted, "DELTA_GAP", "the delta begins at another version than the local one")
	// ErrDuplicate: a key that is there already.
	ErrDuplicate = errdefs.New(errdefs.InvalidArgument, "DUPLICATE_KEY", "the key is listed twice")
	// ErrResetsExhausted: no reset is possible any more.
	ErrResetsExhausted = errdefs.New(errdefs.ResourceExhausted, "EPOCHS_EXHAUSTED", "the last reset epoch is used up")
)
