package client

import (
	"maps"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// TestAttributes: what the conventions for messaging require is there.
func TestAttributes(t *testing.T) {
	spans := tracetest.NewInMemoryExporter()
	m := newPutSpans(sdktrace.NewTracerProvider(sdktrace.WithSyncer(spans)).Tracer(""))
	always := map[string]string{
		"messaging.system": "tandem", "messaging.operation.name": "put", "messaging.operation.type": "send", "messaging.destination.name": "t",
	}
	for _, tc := range []struct {
		messages int
		err      error
		more     map[string]string
	}{
		{1, errdefs.New(errdefs.Unavailable, "UNREACHABLE", "gone"), map[string]string{"error.type": "UNREACHABLE"}},
		{3, nil, map[string]string{"messaging.batch.message_count": "3", "tandem.offset": "0", "tandem.put.status": "PUT_OK"}},
	} {
		spans.Reset()
		_, span := m.Start(t.Context(), "t", tc.messages)
		endPutSpan(span, nil, &Result{Status: StatusOK}, tc.err)
		got := map[string]string{}
		for _, a := range spans.GetSpans()[0].Attributes {
			got[string(a.Key)] = a.Value.String()
		}
		maps.Copy(tc.more, always)
		if !maps.Equal(got, tc.more) {
			t.Errorf("%d messages:\n got %v\nwant %v", tc.messages, got, tc.more)
		}
	}
}
