package coordinator

import (
	"errors"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// The detail of an ErrInvalidHandle that says what has become of the delivery, and its values.
const (
	deliveryDetail    = "delivery"
	deliveryStale     = "stale"
	deliveryCancelled = "cancelled"
)

// stale marks the coordinator's refusal of a handle.
func stale(refusal *errdefs.Error, cancelled bool) error {
	if cancelled {
		return refusal.With(deliveryDetail, deliveryCancelled)
	}
	return refusal.With(deliveryDetail, deliveryStale)
}

// IsStale reports whether an error of Ack, ChangeInvisible or DeadLetter refuses a well-formed handle of the right
// group and topic, because the coordinator has no such delivery. The call has changed nothing about that delivery.
func IsStale(err error) bool {
	return errors.Is(err, ErrInvalidHandle) && errdefs.As(err).Meta[deliveryDetail] != ""
}

// IsCancelled reports whether a handle is stale because the group's offset was reset, or because a new master lacks
// the message.
func IsCancelled(err error) bool {
	return errors.Is(err, ErrInvalidHandle) && errdefs.As(err).Meta[deliveryDetail] == deliveryCancelled
}
