package client

import (
	"cmp"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Types of the storage's API.
type (
	// Message is what a producer hands over.
	Message = storagev1.Message
	// Result has the position of a message and how far it is replicated.
	Result = storagev1.PutResult
	// Status says where the bytes of a message are.
	Status = storagev1.PutStatus
	// StoredMessage is a record of the log.
	StoredMessage = storagev1.StoredMessage
	// Queue is a queue with its first and next queue offset.
	Queue = storagev1.Queue
	// NodeStatus is everything a node reports about itself.
	NodeStatus = storagev1.StatusResponse
)

// Statuses of a put; the comments of the proto say what each one means.
const (
	StatusOK                      = storagev1.PutStatus_PUT_STATUS_PUT_OK
	StatusFlushDiskTimeout        = storagev1.PutStatus_PUT_STATUS_FLUSH_DISK_TIMEOUT
	StatusFlushSlaveTimeout       = storagev1.PutStatus_PUT_STATUS_FLUSH_SLAVE_TIMEOUT
	StatusSlaveNotAvailable       = storagev1.PutStatus_PUT_STATUS_SLAVE_NOT_AVAILABLE
	StatusInSyncReplicasNotEnough = storagev1.PutStatus_PUT_STATUS_IN_SYNC_REPLICAS_NOT_ENOUGH
	StatusDiskFull                = storagev1.PutStatus_PUT_STATUS_DISK_FULL
	StatusMessageIllegal          = storagev1.PutStatus_PUT_STATUS_MESSAGE_ILLEGAL
	StatusNotMaster               = storagev1.PutStatus_PUT_STATUS_NOT_MASTER
)

// Stored reports whether a message with this status is on the master's log.
func Stored(s Status) bool {
	switch s {
	case StatusOK, StatusFlushDiskTimeout, StatusFlushSlaveTimeout, StatusSlaveNotAvailable:
		return true
	default:
		return false
	}
}

// Confirmed returns nil only if a put is confirmed, that is, if its status is StatusOK:
//
//	err := client.Confirmed(producer.Put(ctx, message))
//
// It passes an error on, and makes an error of any other status. If the message is in the master's log but may still be
// lost, that error is an ErrOutcomeUnknown. After any other error, the message is not stored.
func Confirmed(result *Result, err error) error {
	status := result.GetStatus()
	if err != nil || status == StatusOK {
		return err
	}
	name, cause := StatusName(status), cmp.Or(result.GetReason(), "the storage gives no reason")
	switch status {
	case StatusDiskFull:
		return errdefs.Newf(errdefs.ResourceExhausted, name, "the message is not stored: %s", cause)
	case StatusMessageIllegal:
		return errdefs.Newf(errdefs.InvalidArgument, name, "the message is not stored: %s", cause)
	case StatusInSyncReplicasNotEnough, StatusNotMaster:
		return errdefs.Newf(errdefs.Unavailable, name, "the message is not stored: %s", cause)
	default:
		return ErrOutcomeUnknown.WithMsg("the message is not confirmed, and may be lost: %s", cause).With("status", name).
			WithRemedy("send it again, and let the consumers or a DEDUP_KEY drop the duplicate")
	}
}

// RoleName returns a role as RocketMQ's config writes it: SYNC_MASTER, ASYNC_MASTER, SLAVE.
func RoleName(r storagev1.Role) string { return nodes.RoleName(r) }

// StatusName returns a put's status as RocketMQ writes it: PUT_OK, FLUSH_SLAVE_TIMEOUT, ...
func StatusName(s Status) string { return nodes.EnumName(s.String(), "PUT_STATUS_", int32(s)) }
