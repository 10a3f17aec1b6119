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

// code is the result code of an answer (RocketMQ: ResponseCode).
type code int32

const (
	silence           code = -1 // no answer is sent
	success           code = 0
	systemError       code = 1
	systemBusy        code = 2
	notSupported      code = 3
	flushDiskTimeout  code = 10
	slaveNotAvailable code = 11
	flushSlaveTimeout code = 12
	messageIllegal    code = 13
	notAvailable      code = 14
	noPermission      code = 16
	topicNotExist     code = 17
	pullNotFound      code = 19
	pullRetry         code = 20
	pullOffsetMoved   code = 21
	queryNotFound     code = 22
	badSubscription   code = 23
	groupNotExist     code = 26
	invalidParameter  code = 29
	consumerNotOnline code = 206
	goAway            code = 1500
	tooManyLiteTopics code = 2017
)

var codeNames = map[code]string{
	silence: "NO_ANSWER", success: "SUCCESS", systemError: "SYSTEM_ERROR", notSupported: "REQUEST_CODE_NOT_SUPPORTED",
	flushDiskTimeout: "FLUSH_DISK_TIMEOUT", slaveNotAvailable: "SLAVE_NOT_AVAILABLE",
	flushSlaveTimeout: "FLUSH_SLAVE_TIMEOUT", messageIllegal: "MESSAGE_ILLEGAL", notAvailable: "SERVICE_NOT_AVAILABLE",
	noPermission: "NO_PERMISSION", topicNotExist: "TOPIC_NOT_EXIST", pullNotFound: "PULL_NOT_FOUND",
	pullRetry: "PULL_RETRY_IMMEDIATELY", pullOffsetMoved: "PULL_OFFSET_MOVED", queryNotFound: "QUERY_NOT_FOUND",
	badSubscription: "SUBSCRIPTION_PARSE_FAILED", groupNotExist: "SUBSCRIPTION_GROUP_NOT_EXIST",
	consumerNotOnline: "CONSUMER_NOT_ONLINE", systemBusy: "SYSTEM_BUSY", goAway: "GO_AWAY",
	tooManyLiteTopics: "LMQ_QUOTA_EXCEEDED", invalidParameter: "INVALID_PARAMETER",
}

// String returns RocketMQ's name.
func (c code) String() string {
	if name, known := codeNames[c]; known {
		return name
	}
	return "OTHER" // what a client has answered
}

var (
	errBusy = errdefs.New(errdefs.ResourceExhausted, "PROXY_FULL", "classic clients hold the memory of this proxy").
		WithRemedy("try again; add proxies, or raise their memory limit")
	errStopping = grpcx.ErrDraining
	// errQuiet marks the errors that belong to normal operation, and are not logged.
	errQuiet = errors.New("try again")
)

// refusalError is an error with a code of the protocol.
type refusalError struct {
	code code
	text string
}

func (e *refusalError) Error() string { return e.text }

func refuse(c code, format string, args ...any) error {
	return &refusalError{c, fmt.Sprintf(format, args...)}
}

func errNoAdmin(instead string) error {
	if instead != "" {
		instead = ", or use `tandemctl " + instead + "`"
	}
	return refuse(noPermission, "this proxy serves no admin requests that change something; "+
		"set its classic.allowAdmin%s", instead)
}

func remarkOf(err error) string {
	return fmt.Sprintf("%.2048s", strings.ToValidUTF8(core.Explain(err), "?"))
}

// codeOf returns the code for an error of this package or of Tandem's services.
func codeOf(err error) code {
	if r, ok := errors.AsType[*refusalError](err); ok {
		return r.code
	}
	switch errdefs.ReasonOf(err) {
	case route.ErrNoTopic.Reason:
		return topicNotExist
	case route.ErrNoGroup.Reason:
		return groupNotExist
	case core.ErrFilter.Reason:
		return badSubscription
	case authz.ErrQuota.Reason:
		return systemBusy
	}
	if errdefs.ClassOf(err) == errdefs.PermissionDenied {
		return noPermission
	}
	return systemError
}

// sendCode is codeOf for a send. All clients try again after SERVICE_NOT_AVAILABLE, and none after MESSAGE_ILLEGAL.
func sendCode(_ *request, err error) code {
	c := codeOf(err)
	switch {
	case errdefs.ReasonOf(err) == core.ErrTopicName.Reason:
		return noPermission
	case errdefs.ReasonOf(err) == client.ErrTooManyLiteTopics.Reason:
		return tooManyLiteTopics
	case route.OfQueue(err):
		return notAvailable
	case errdefs.ClassOf(err) == errdefs.InvalidArgument, errdefs.ReasonOf(err) == grpcx.ReasonMessageTooLarge:
		return messageIllegal
	case c == systemError:
		return notAvailable
	}
	return c
}

// silentToGo gives the Go client no answer in place of an error. It ignores the code, and would drop all its queues
// or count a failed message as sent back; after a timeout it does neither.
func silentToGo(r *request, err error) code {
	if r.fromGo() {
		return silence
	}
	return codeOf(err)
}

// sendBackCode is silentToGo, but lets the Go client give up a message that retention has removed. If its listener
// never succeeded, it would else repeat that message for ever, and commit nothing behind it.
func sendBackCode(r *request, err error) code {
	if errdefs.ReasonOf(err) == "OFFSET_OUT_OF_RANGE" {
		return systemError
	}
	return silentToGo(r, err)
}

// successWithoutOffset makes clients ask again later. After an error code the Java client 4 would begin at the start
// or the end of the queue, as if the group were new. A denial says what it is: the client cannot ask for that end either.
func successWithoutOffset(r *request, err error) code {
	if r.err != nil || r.denied {
		return codeOf(err)
	}
	return success
}
