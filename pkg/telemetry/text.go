package telemetry

import (
	"slices"
	"strings"
	"unicode/utf8"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// maxText bounds each text of an exported span, in bytes.
const maxText = 1024

// cleanSpan is a span whose texts are short and valid UTF-8. Clients choose some of them, and one text that protobuf
// cannot encode, or that a collector finds too large, would lose all spans of its batch.
type cleanSpan struct{ sdktrace.ReadOnlySpan }

func cleanText(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxText)], string(utf8.RuneError))
}

func cleanAttributes(all []attribute.KeyValue) []attribute.KeyValue {
	for i, a := range all {
		if text := a.Value.AsString(); a.Value.Type() == attribute.STRING && cleanText(text) != text {
			all = slices.Clone(all)
			all[i] = a.Key.String(cleanText(text))
		}
	}
	return all
}

// Name implements sdktrace.ReadOnlySpan.
func (s cleanSpan) Name() string { return cleanText(s.ReadOnlySpan.Name()) }

// Attributes implements sdktrace.ReadOnlySpan.
func (s cleanSpan) Attributes() []attribute.KeyValue {
	return cleanAttributes(s.ReadOnlySpan.Attributes())
}

// Status implements sdktrace.ReadOnlySpan.
func (s cleanSpan) Status() sdktrace.Status {
	status := s.ReadOnlySpan.Status()
	status.Description = cleanText(status.Description)
	return status
}

// Events implements sdktrace.ReadOnlySpan.
func (s cleanSpan) Events() []sdktrace.Event {
	events := slices.Clone(s.ReadOnlySpan.Events())
	for i := range events {
		events[i].Attributes = cleanAttributes(events[i].Attributes)
	}
	return events
}
