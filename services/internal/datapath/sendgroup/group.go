package sendgroup

import (
	"context"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// MaxMessages bounds the messages of a group, unless the group is a single batch.
const MaxMessages = 4096

// ErrNotNext is the outcome of a send that was not stored, because the send that it must follow is not in the log.
var ErrNotNext = errdefs.New(errdefs.Aborted, "SEND_NOT_NEXT", "the send before this one is not in the log")

// ErrEpochEnded is the outcome of a send that was in the log, but not confirmed, when its master lost the role. The
// next master may lack the send. By its class, a proxy takes it for an answer that was lost.
var ErrEpochEnded = errdefs.New(errdefs.Unknown, "SEND_EPOCH_ENDED",
	"the master lost its role before the message was confirmed").WithRemedy("send the message again")

// ErrNoRoom is the outcome of a send that was not stored, because the master could not have confirmed it in time. The
// sends behind it may be stored. By its class, a proxy does not repeat it, so none overtakes it.
var ErrNoRoom = errdefs.New(errdefs.FailedPrecondition, "SERVER_OVERLOADED",
	"the master gets more requests than it can confirm in time").WithRemedy("try again later, or send less")

// Send is one try to store a message or a batch.
type Send struct {
	// Number grows with each send of a session, from 1 on.
	Number uint64
	// PredecessorNumber is the number of the send that must be in the log before this one, or 0. If that send is
	// invalid or gets ErrNoRoom, its own predecessor counts.
	PredecessorNumber uint64
	// Messages is not empty. All have the topic and the born host of the first.
	Messages []Message
	IsBatch  bool
	// Unrefusable says that the sender would not learn of ErrNoRoom. The send is stored when its wait for room is over.
	Unrefusable bool
	QueueID     int32
	// PutID is the same in all tries. It belongs to the first message, and the others count on from it. It is 0 if the
	// put has no id.
	PutID uint64
	// If an earlier try may be stored, FirstTryAtMillis is when the first one began, and AgeMillis is how long ago.
	FirstTryAtMillis, AgeMillis int64
	// Deadline is when the proxy stops waiting for the outcome.
	Deadline time.Time
	// Came is when the send reached this process's queue for the log. It is not encoded.
	Came time.Time
	// TraceParent names the span of this try if its trace is recorded, and else is empty.
	TraceParent string
}

// Outcome is the answer to a Send: a result for each message, or an error.
type Outcome struct {
	SendNumber uint64
	// Results lack the store time, the offset message id and the trace id, which no proxy needs.
	Results []*storagev1.PutResult
	Err     error
	// Timing is the same in all outcomes of one answer. It is nil if they were quick, and is not part of their encoding.
	Timing *storagev1.SendTiming
}

// AppendSession takes the groups of one caller, in their order.
type AppendSession interface {
	// Append writes a group to the log, and waits for neither a flush nor slaves. It hangs as long as the disk does, and
	// keeps nothing of the group. Only one goroutine calls it.
	Append(group []*Send)
}

// SessionOpener is the side that has the log.
type SessionOpener interface {
	// OpenSession begins a session, whose waits end with ctx. Any goroutine may call answer, which must not keep its list.
	OpenSession(ctx context.Context, answer func([]Outcome)) AppendSession
}

// NewResults returns empty results that lie in one piece of memory.
func NewResults(count int) []*storagev1.PutResult {
	values, list := make([]storagev1.PutResult, count), make([]*storagev1.PutResult, count)
	for i := range list {
		list[i] = &values[i]
	}
	return list
}
