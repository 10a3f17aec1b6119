package registry

import (
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// Errors of the registry.
var (
	// ErrFaulted: a sync failed.
	ErrFaulted = errdefs.New(errdefs.Unavailable, "REGISTRY_FAULTED", "the disk failed, nothing is saved any more").
			WithRemedy("restart the service when the disk works again")
	// ErrPrecondition: the entry or the table does not have the Etag or version that the caller expects.
	ErrPrecondition = errdefs.New(errdefs.FailedPrecondition, "PRECONDITION_FAILED", "the entry or the table was changed").
			WithRemedy("read it again")
	// ErrNotFound and ErrExists are about topics and groups.
	ErrNotFound = errdefs.New(errdefs.NotFound, "ENTRY_NOT_FOUND", "there is no such entry")
	ErrExists   = errdefs.New(errdefs.AlreadyExists, "ENTRY_EXISTS", "the entry exists already")
	// ErrBusy: too many callers wait for the disk.
	ErrBusy = errdefs.New(errdefs.ResourceExhausted, "REGISTRY_BUSY", "too many changes wait for the disk")
	// ErrClosed: the registry was closed.
	ErrClosed = errdefs.New(errdefs.Unavailable, "REGISTRY_CLOSED", "the registry is closed")
)

// NotFound returns ErrNotFound for a topic or a consumer group.
func NotFound(kind entry.Kind, name string) *errdefs.Error {
	return ErrNotFound.WithMsg("there is no %s %.255q", nounOf(kind), name)
}

// EtagMismatch returns ErrPrecondition for a topic or a consumer group.
func EtagMismatch(kind entry.Kind, name string) *errdefs.Error {
	return ErrPrecondition.WithMsg("the %s %q was changed", nounOf(kind), name)
}

func nounOf(kind entry.Kind) string {
	if kind == entry.Topics {
		return "topic"
	}
	return "consumer group"
}
