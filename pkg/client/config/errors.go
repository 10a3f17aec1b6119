package config

import (
	"github.com/tandemlog/tandem/pkg/client/internal/attempt"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// Errors of this package; what a node answers keeps its own class and reason.
var (
	// ErrClosed: the client was closed.
	ErrClosed = nodes.ErrClosed
	// ErrOutcomeUnknown: the change was sent and no answer came; it may have been made or not.
	ErrOutcomeUnknown = errdefs.New(errdefs.Unknown, "CHANGE_UNKNOWN", "no answer came: the change may or may not have been made").
				WithRemedy("look before changing it again")
	// ErrChangeNotConfirmed says that a change is in effect, but that too few nodes of a broker group with automatic
	// failover have saved it. A failover may undo the change, and a repeat of the call waits again.
	ErrChangeNotConfirmed = errdefs.New(errdefs.Unavailable, "CHANGE_NOT_CONFIRMED", "too few nodes have saved the change")
	// ErrUnreachable: no connection to the address, or it broke.
	ErrUnreachable = errdefs.New(errdefs.Unavailable, grpcx.ReasonUnreachable, "cannot reach the node")
	// ErrNoMaster: none of the nodes that answered takes changes.
	ErrNoMaster = errdefs.New(errdefs.Unavailable, nodes.ReasonNoConfigMaster, "no node takes changes")
	// ErrNotMaster: the node takes no changes; `master` is who does, where known.
	ErrNotMaster = errdefs.New(errdefs.FailedPrecondition, nodes.ReasonNotMaster, "this node takes no changes")
	// ErrWasReset: the offset was reset since its reset epoch was asked for; `reset_epoch` and `offset` are those that hold.
	ErrWasReset = errdefs.New(errdefs.FailedPrecondition, "OFFSET_WAS_RESET", "the offset was reset after the consumer read it")
	// ErrStalled: a stream that should speak was silent for longer than Options.Timeout.
	ErrStalled = errdefs.New(errdefs.DeadlineExceeded, attempt.ReasonStalled, "the node fell silent in the middle of a stream")
)
