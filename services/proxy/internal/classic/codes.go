package classic

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Code is the result code of an answer (RocketMQ: ResponseCode).
type Code int32

// The codes that the proxy uses.
const (
	noAnswer          Code = -1 // no answer is sent
	success           Code = 0
	SystemError       Code = 1
	systemBusy        Code = 2
	NotSupported      Code = 3
	flushDiskTimeout  Code = 10
	slaveNotAvailable Code = 11
	flushSlaveTimeout Code = 12
	messageIllegal    Code = 13
	notAvailable      Code = 14
	NoPermission      Code = 16
	TopicNotExist     Code = 17
	pullNotFound      Code = 19
	pullRetry         Code = 20
	pullOffsetMoved   Code = 21
	QueryNotFound     Code = 22
	badSubscription   Code = 23
	GroupNotExist     Code = 26
	InvalidParameter  Code = 29
	ConsumerNotOnline Code = 206
	goAway            Code = 1500
	tooManyLiteTopics Code = 2017
)

var codeNames = map[Code]string{
	noAnswer: "NO_ANSWER", success: "SUCCESS", SystemError: "SYSTEM_ERROR", NotSupported: "REQUEST_CODE_NOT_SUPPORTED",
	flushDiskTimeout: "FLUSH_DISK_TIMEOUT", slaveNotAvailable: "SLAVE_NOT_AVAILABLE",
	flushSlaveTimeout: "FLUSH_SLAVE_TIMEOUT", messageIllegal: "MESSAGE_ILLEGAL", notAvailable: "SERVICE_NOT_AVAILABLE",
	NoPermission: "NO_PERMISSION", TopicNotExist: "TOPIC_NOT_EXIST", pullNotFound: "PULL_NOT_FOUND",
	pullRetry: "PULL_RETRY_IMMEDIATELY", pullOffsetMoved: "PULL_OFFSET_MOVED", QueryNotFound: "QUERY_NOT_FOUND",
	badSubscription: "SUBSCRIPTION_PARSE_FAILED", GroupNotExist: "SUBSCRIPTION_GROUP_NOT_EXIST",
	ConsumerNotOnline: "CONSUMER_NOT_ONLINE", systemBusy: "SYSTEM_BUSY", goAway: "GO_AWAY",
	tooManyLiteTopics: "LMQ_QUOTA_EXCEEDED", InvalidParameter: "INVALID_PARAMETER",
}

// String returns RocketMQ's name.
func (c Code) String() string {
	if name, known := codeNames[c]; known {
		return name
	}
	return "OTHER" // Only a client's forwarded answer has such a code.
}

var (
	errBusy = errdefs.New(errdefs.ResourceExhausted, "PROXY_FULL", "classic clients hold the memory of this proxy").
		WithRemedy("try again; add proxies, or raise their memory limit")
	errStopping = grpcx.ErrDraining
	// errNotLogged marks the errors that belong to normal operation, and are not logged.
	errNotLogged = errors.New("try again")
)

// refusalError is an error with a code of the protocol.
type refusalError struct {
	code Code
	text string
}

func (e *refusalError) Error() string { return e.text }

// Refuse returns an error that the client gets with this code.
func Refuse(c Code, format string, args ...any) error {
	return &refusalError{c, fmt.Sprintf(format, args...)}
}

func errAdminDisabled(instead string) error {
	if instead != "" {
		instead = ", or use `tandemctl " + instead + "`"
	}
	return Refuse(NoPermission, "this proxy serves no admin requests that change something; "+
		"set its classic.allowAdmin%s", instead)
}

func remarkOf(err error) string {
	return fmt.Sprintf("%.2048s", strings.ToValidUTF8(core.Explain(err), "?"))
}

// codeOf returns the code for an error of this package or of Tandem's services.
func codeOf(err error) Code {
	if r, ok := errors.AsType[*refusalError](err); ok {
		return r.code
	}
	switch errdefs.ReasonOf(err) {
	case route.ErrNoTopic.Reason:
		return TopicNotExist
	case route.ErrNoGroup.Reason:
		return GroupNotExist
	case core.ErrFilter.Reason:
		return badSubscription
	case authz.ErrQuota.Reason:
		return systemBusy
	}
	if errdefs.ClassOf(err) == errdefs.PermissionDenied {
		return NoPermission
	}
	return SystemError
}

// sendErrorCode is codeOf for a send. All clients retry after SERVICE_NOT_AVAILABLE, and none after MESSAGE_ILLEGAL.
func sendErrorCode(_ *Request, err error) Code {
	c := codeOf(err)
	switch {
	case errdefs.ReasonOf(err) == core.ErrTopicName.Reason:
		return NoPermission
	case errdefs.ReasonOf(err) == client.ErrTooManyLiteTopics.Reason:
		return tooManyLiteTopics
	case route.IsQueueRefusal(err):
		return notAvailable
	case errdefs.ClassOf(err) == errdefs.InvalidArgument, errdefs.ReasonOf(err) == grpcx.ReasonMessageTooLarge:
		return messageIllegal
	case c == SystemError:
		return notAvailable
	}
	return c
}

// codeOrNoAnswerForGo gives the Go client no answer in place of an error. It ignores the code, and would drop all its
// queues or count a failed message as sent back; after a timeout it does neither.
func codeOrNoAnswerForGo(r *Request, err error) Code {
	if r.fromGoClient() {
		return noAnswer
	}
	return codeOf(err)
}

// sendBackErrorCode is codeOrNoAnswerForGo, but lets the Go client give up a message that retention has removed. If its
// listener never succeeded, it would otherwise repeat that message for ever, and commit nothing behind it.
func sendBackErrorCode(r *Request, err error) Code {
	if errdefs.ReasonOf(err) == "OFFSET_OUT_OF_RANGE" {
		return SystemError
	}
	return codeOrNoAnswerForGo(r, err)
}

// offsetQueryErrorCode returns success, as clients ask again after a success without an offset. After an error code the
// Java client 4 would begin at the start or the end of the queue, as if the group were new. A denial keeps its code, as
// that lookup would be denied too.
func offsetQueryErrorCode(r *Request, err error) Code {
	if r.Err != nil || r.accessDenied {
		return codeOf(err)
	}
	return success
}
