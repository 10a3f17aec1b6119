package grpcv2

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/filter"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// refusalError is an error with a code of the protocol.
type refusalError struct {
	code v2.Code
	text string
}

func (e *refusalError) Error() string { return e.text }

func refuse(code v2.Code, format string, args ...any) error {
	return &refusalError{code, fmt.Sprintf(format, args...)}
}

// statusOK is shared by all answers, and never changed.
var statusOK = &v2.Status{Code: v2.Code_OK, Message: "OK"}

func statusOf(err error) *v2.Status {
	if err == nil {
		return statusOK
	}
	return &v2.Status{Code: codeOf(err), Message: fitted(core.Explain(err))}
}

func fitted(text string) string { return fmt.Sprintf("%.2048s", strings.ToValidUTF8(text, "?")) }

func failed(s *v2.Status) bool {
	return s.GetCode() != v2.Code_OK && s.GetCode() != v2.Code_MESSAGE_NOT_FOUND
}

// codeOf returns the code for an error of this package or of Tandem's services.
func codeOf(err error) v2.Code {
	if r, ok := errors.AsType[*refusalError](err); ok {
		return r.code
	}
	switch errdefs.ReasonOf(err) {
	case core.ErrTopicName.Reason:
		return v2.Code_ILLEGAL_TOPIC
	case core.ErrGroupName.Reason:
		return v2.Code_ILLEGAL_CONSUMER_GROUP
	case rocketmq.ErrLiteTopicName.Reason:
		return v2.Code_ILLEGAL_LITE_TOPIC
	case filter.ErrInvalid.Reason:
		return v2.Code_ILLEGAL_FILTER_EXPRESSION
	case core.ErrType.Reason:
		return v2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE
	case core.ErrNoMessage.Reason:
		return v2.Code_MESSAGE_NOT_FOUND
	case core.ErrFull.Reason: // push consumers pause for a second after it, and for 20 ms after TOO_MANY_REQUESTS
		return v2.Code_INTERNAL_SERVER_ERROR
	case coordinator.ErrNoLiteGroup.Reason:
		return v2.Code_ILLEGAL_CONSUMER_GROUP
	case coordinator.ErrOtherParent.Reason:
		return v2.Code_ILLEGAL_TOPIC
	case coordinator.ErrLiteQuota.Reason:
		return v2.Code_LITE_SUBSCRIPTION_QUOTA_EXCEEDED
	case route.ErrNoTopic.Reason:
		return v2.Code_TOPIC_NOT_FOUND
	case route.ErrNoGroup.Reason:
		return v2.Code_CONSUMER_GROUP_NOT_FOUND
	case coordinator.ErrInvalidHandle.Reason:
		return v2.Code_INVALID_RECEIPT_HANDLE
	case "TRANSACTION_NOT_FOUND", "WRONG_PRODUCER_GROUP":
		return v2.Code_INVALID_TRANSACTION_ID
	case "DELAY_TOO_LONG":
		return v2.Code_ILLEGAL_DELIVERY_TIME
	case errdefs.ReasonNotMaster:
		return v2.Code_HA_NOT_AVAILABLE
	case client.ErrTooManyLiteTopics.Reason:
		return v2.Code_LITE_TOPIC_QUOTA_EXCEEDED
	case client.ErrOutcomeUnknown.Reason:
		return v2.Code_PROXY_TIMEOUT
	case grpcx.ReasonMessageTooLarge:
		return v2.Code_MESSAGE_BODY_TOO_LARGE
	}
	return codeOfClass(errdefs.ClassOf(err))
}

func codeOfClass(class errdefs.Class) v2.Code {
	switch class {
	case errdefs.InvalidArgument, errdefs.FailedPrecondition: // the Java client does not know PRECONDITION_FAILED
		return v2.Code_BAD_REQUEST
	case errdefs.NotFound:
		return v2.Code_NOT_FOUND
	case errdefs.PermissionDenied:
		return v2.Code_FORBIDDEN
	case errdefs.ResourceExhausted:
		return v2.Code_TOO_MANY_REQUESTS
	case errdefs.Unavailable:
		return v2.Code_HA_NOT_AVAILABLE
	case errdefs.DeadlineExceeded:
		return v2.Code_PROXY_TIMEOUT
	case errdefs.Canceled:
		return v2.Code_REQUEST_TIMEOUT
	default:
		return v2.Code_INTERNAL_SERVER_ERROR
	}
}

// putError returns nil for PUT_OK.
func putError(r *client.Result) error {
	code := v2.Code_INTERNAL_SERVER_ERROR
	switch r.GetStatus() {
	case client.StatusOK:
		return nil
	case client.StatusFlushDiskTimeout:
		code = v2.Code_MASTER_PERSISTENCE_TIMEOUT
	case client.StatusFlushSlaveTimeout:
		code = v2.Code_SLAVE_PERSISTENCE_TIMEOUT
	case client.StatusSlaveNotAvailable, client.StatusInSyncReplicasNotEnough, client.StatusNotMaster:
		code = v2.Code_HA_NOT_AVAILABLE
	case client.StatusMessageIllegal:
		code = v2.Code_BAD_REQUEST
	default:
	}
	result := "was refused by the last broker group that was tried"
	if client.Stored(r.GetStatus()) {
		result = "is in the master's log, and another attempt makes a second copy"
	}
	return refuse(code, "%s: the message %s: %s", client.StatusName(r.GetStatus()), result,
		cmp.Or(r.GetReason(), "see `tandemctl status`"))
}

// overall returns the outcome of a call from the outcomes of its entries, of which there is at least one.
func overall[E interface{ GetStatus() *v2.Status }](entries []E) error {
	first := entries[0].GetStatus()
	for _, e := range entries[1:] {
		if e.GetStatus().GetCode() != first.GetCode() {
			return refuse(v2.Code_MULTIPLE_RESULTS, "the entries have different results")
		}
	}
	if first.GetCode() == v2.Code_OK {
		return nil
	}
	return &refusalError{first.GetCode(), first.GetMessage()}
}
