package wire

import (
	"errors"
	"fmt"
)

// These are the request codes that are needed outside the table of requests.
const (
	SendWithLongNames   = 10
	SendWithShortNames  = 310
	ReplyWithLongNames  = 324
	ReplyWithShortNames = 325
	SendBatch           = 320
	Heartbeat           = 34
	UpdateOffset        = 15
	PullMessage         = 11
	LitePull            = 361
	LockQueues          = 41
	UnlockQueues        = 42
	// The proxy sends these requests to clients.
	CheckTransaction = 39
	MembersChanged   = 40
	ResetClient      = 220
	PushReply        = 326
)

// IsSend reports whether a request stores messages of a producer.
func IsSend(code int32) bool {
	return code == SendWithLongNames || code == SendWithShortNames || code == SendBatch
}

// IsPull reports whether a request asks for the messages of a queue.
func IsPull(code int32) bool { return code == PullMessage || code == LitePull }

// Code is the result code of an answer (RocketMQ: ResponseCode).
type Code int32

// The codes that the proxy uses.
const (
	NoAnswer          Code = -1 // no answer is sent
	Success           Code = 0
	SystemError       Code = 1
	SystemBusy        Code = 2
	NotSupported      Code = 3
	FlushDiskTimeout  Code = 10
	SlaveNotAvailable Code = 11
	FlushSlaveTimeout Code = 12
	MessageIllegal    Code = 13
	NotAvailable      Code = 14
	NoPermission      Code = 16
	TopicNotExist     Code = 17
	PullNotFound      Code = 19
	PullRetry         Code = 20
	PullOffsetMoved   Code = 21
	QueryNotFound     Code = 22
	BadSubscription   Code = 23
	GroupNotExist     Code = 26
	InvalidParameter  Code = 29
	ConsumerNotOnline Code = 206
	GoAway            Code = 1500
	TooManyLiteTopics Code = 2017
)

var codeNames = map[Code]string{
	NoAnswer: "NO_ANSWER", Success: "SUCCESS", SystemError: "SYSTEM_ERROR", NotSupported: "REQUEST_CODE_NOT_SUPPORTED",
	FlushDiskTimeout: "FLUSH_DISK_TIMEOUT", SlaveNotAvailable: "SLAVE_NOT_AVAILABLE",
	FlushSlaveTimeout: "FLUSH_SLAVE_TIMEOUT", MessageIllegal: "MESSAGE_ILLEGAL", NotAvailable: "SERVICE_NOT_AVAILABLE",
	NoPermission: "NO_PERMISSION", TopicNotExist: "TOPIC_NOT_EXIST", PullNotFound: "PULL_NOT_FOUND",
	PullRetry: "PULL_RETRY_IMMEDIATELY", PullOffsetMoved: "PULL_OFFSET_MOVED", QueryNotFound: "QUERY_NOT_FOUND",
	BadSubscription: "SUBSCRIPTION_PARSE_FAILED", GroupNotExist: "SUBSCRIPTION_GROUP_NOT_EXIST",
	ConsumerNotOnline: "CONSUMER_NOT_ONLINE", SystemBusy: "SYSTEM_BUSY", GoAway: "GO_AWAY",
	TooManyLiteTopics: "LMQ_QUOTA_EXCEEDED", InvalidParameter: "INVALID_PARAMETER",
}

// String returns RocketMQ's name.
func (c Code) String() string {
	if name, known := codeNames[c]; known {
		return name
	}
	return "OTHER" // Only a client's forwarded answer has such a code.
}

// ErrNotLogged marks the errors that belong to normal operation, and are not logged.
var ErrNotLogged = errors.New("try again")

// RefusalError is an error with a code of the protocol.
type RefusalError struct {
	Code Code
	text string
}

func (e *RefusalError) Error() string { return e.text }

// Refuse returns an error that the client gets with this code.
func Refuse(c Code, format string, args ...any) error {
	return &RefusalError{c, fmt.Sprintf(format, args...)}
}

// Versions of the Java client (RocketMQ: MQVersion).
const (
	firstVIPVersion    = 137 // 3.5.8
	firstNonVIPVersion = 315 // 4.5.1
)

// UsesVIPChannel reports whether a version of the Java client, with its defaults, connects to the port two below a
// route's.
func UsesVIPChannel(javaVersion int32) bool {
	return firstVIPVersion <= javaVersion && javaVersion < firstNonVIPVersion
}
