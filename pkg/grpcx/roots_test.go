package grpcx

import (
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

func TestPollsBeginNoTrace(t *testing.T) {
	plain := sdktrace.NewTracerProvider()
	tracer := callTracers{plain}.Tracer("test")
	inTrace, _ := plain.Tracer("test").Start(t.Context(), "application")
	for name, begins := range map[string]bool{
		"tandem.storage.v1.MessageService/PutBatch":             true,
		"tandem.ledger.v1.LedgerService/Append":                 true,
		"tandem.configsync.v1.TopicService/CreateTopic":         true,
		"other.Service/Status":                                  true,
		"tandem.storage.v1.StorageAdminService/Status":          false,
		"tandem.configsync.v1.CoordinatorService/FetchSnapshot": false,
		"tandem.ledger.v1.PushService/Push":                     false,
	} {
		if _, span := tracer.Start(t.Context(), name); span.IsRecording() != begins {
			t.Errorf("%s begins a trace: %v", name, !begins)
		}
		if _, span := tracer.Start(inTrace, name); !span.IsRecording() {
			t.Errorf("%s is missing in its caller's trace", name)
		}
	}
}
