package grpcv2

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
)

// languageOf returns the language of a client, by its settings (may be nil) or else by its header.
func languageOf(ctx context.Context, settings *v2.Settings) v2.Language {
	name := header(ctx, "x-mq-language")
	switch name {
	case "HTTP":
		name = "NODE_JS"
	case "GO":
		name = "GOLANG"
	case "DOTNET":
		name = "DOT_NET"
	}
	return cmp.Or(settings.GetUserAgent().GetLanguage(), v2.Language(v2.Language_value[name]))
}

// orderedBatch returns how many messages a push consumer of an ordered group may get at once; 0: any. When a FIFO
// message fails, the Go client goes on with the rest of its batch, and the C++ client retries it without end. The C++
// client also ignores the batch size of its settings.
func orderedBatch(language v2.Language) int32 {
	if language == v2.Language_GOLANG || language == v2.Language_CPP {
		return 1
	}
	return 0
}

// pushPolling returns the polling time of a push consumer. Python's takes only its first settings, so it cannot be asked
// to wait longer for a large message later on. It does not wait for its receives when it closes.
func pushPolling(language v2.Language, configured time.Duration) time.Duration {
	if language == v2.Language_PYTHON {
		return max(configured, maxPolling)
	}
	return configured
}

// renewedFor returns how long a push consumer keeps its messages after its last call: for three of its heartbeats.
func renewedFor(language v2.Language) time.Duration {
	if language == v2.Language_RUST {
		return 90 * time.Second
	}
	return 30 * time.Second
}

// cppFirstCheck is the age from which a C++ producer is asked about a transaction. Its checker cannot answer UNKNOWN,
// so it rolls back what is still running. RocketMQ first asks after 6 to 36 s.
const cppFirstCheck = 30 * time.Second

// tooEarly reports whether a producer must not be asked about a half message yet.
func tooEarly(language v2.Language, half *client.StoredMessage) bool {
	return language == v2.Language_CPP && half.GetMessage().GetProperties()[propRecovery] == "" &&
		time.Since(time.UnixMilli(half.GetStoreTimestamp())) < cppFirstCheck
}

// hidesTransactionID reports whether a client keeps the transaction id of a check from its application. Such a client
// gets an id that marks its answer, because the Go, C++ and C# clients, and older versions of the others, set no
// source.
func hidesTransactionID(language v2.Language) bool {
	switch language {
	case v2.Language_JAVA, v2.Language_GOLANG, v2.Language_CPP, v2.Language_DOT_NET, v2.Language_PYTHON,
		v2.Language_NODE_JS:
		return true
	default:
		return false
	}
}

// ackError returns the gRPC error that takes the place of an acknowledgement's status, or nil. The Go client's simple
// consumer ignores the status. Its push consumer repeats the call after every gRPC error, so an invalid handle stays a
// status; and UNAVAILABLE would close the connection with the Telemetry stream.
func ackError(language v2.Language, status *v2.Status) error {
	code := status.GetCode()
	if language != v2.Language_GOLANG || code == v2.Code_OK || code == v2.Code_INVALID_RECEIPT_HANDLE ||
		code == v2.Code_MULTIPLE_RESULTS {
		return nil
	}
	return grpcstatus.Errorf(codes.Aborted, "%d %[1]v: %s", code, status.GetMessage())
}
