package topics

import "github.com/tandemlog/tandem/pkg/errdefs"

// Errors.
var (
	// ErrNoQueues says that the topic has no write queue.
	ErrNoQueues = errdefs.New(errdefs.FailedPrecondition, "TOPIC_WITHOUT_QUEUES", "topic has no queues").WithField("topic")
	// ErrNoPermission says that the topic's permission forbids the put or the read. Metadata: topic, perm.
	ErrNoPermission = errdefs.New(errdefs.PermissionDenied, "NO_PERMISSION", "the topic does not permit it").WithField("topic")
	// ErrBatch says that the topic is of type BatchCQ, which takes no messages here.
	ErrBatch = errdefs.New(errdefs.Unimplemented, "BATCH_TOPIC", "the topic is of RocketMQ's type BatchCQ, which takes no messages here").
			WithField("topic").WithRemedy("use a RocketMQ broker for this topic")
	// ErrNotFound says that the topic is not in the table, and is not created either.
	ErrNotFound = errdefs.New(errdefs.NotFound, "TOPIC_NOT_FOUND", "there is no such topic").WithField("topic")
	// ErrNotCreated says that a new topic could not be created in time.
	ErrNotCreated = errdefs.New(errdefs.Unavailable, "TOPIC_NOT_CREATED", "the topic is new and could not be created").
			WithField("topic").WithRetry(minBackoff)
	errNotSeen = errdefs.New(errdefs.Unavailable, "TOPIC_NOT_SEEN", "the topic table has it, and the view of the table does not show it yet")
	// ErrRefused says that config sync rejects the new topic as invalid.
	ErrRefused = errdefs.New(errdefs.InvalidArgument, "TOPIC_REFUSED", "the topic is new and the configsync refuses it").WithField("topic")
	// ErrTooManyCreations says that too many topics are being created.
	ErrTooManyCreations = errdefs.New(errdefs.ResourceExhausted, "TOO_MANY_NEW_TOPICS",
		"too many topics are being created at once").
		WithField("topic").WithRetry(minBackoff)
)

// These errors say why the view is not up to date. It keeps its last snapshot meanwhile.
var (
	errConnecting = errdefs.New(errdefs.Unavailable, "CONNECTING", "the configsync has not answered yet").
			WithRemedy("wait; else start it, or correct configsync.address")
	errBadAnswer = errdefs.New(errdefs.DataLoss, "BAD_ANSWER", "the configsync's answer makes no sense").
			WithRemedy("storage and configsync should run the same version")
	errGap = errdefs.New(errdefs.Aborted, "DELTA_GAP", "the change begins at another version than the view's").
		WithRemedy("nothing: the view asks for the complete table")
	errEmpty = errdefs.New(errdefs.FailedPrecondition, "EMPTY_TABLE", "an empty table does not replace one with topics").
			WithRemedy("see whether the configsync has lost its folder; if it is to be empty, restart this storage")
	errStalled = errdefs.New(errdefs.DeadlineExceeded, "STALLED", "the configsync was silent in the middle of an answer")
	errEnded   = errdefs.New(errdefs.Unavailable, "STREAM_ENDED", "the configsync has ended the watch stream")
)
