package traces

import (
	"cmp"
	"encoding/hex"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/tandemlog/tandem/pkg/tracing"
)

// The bounds of one span. What exceeds them is left out.
const (
	maxNameBytes  = 256
	maxValueBytes = 1024
	maxSpanBytes  = 64 << 10 // The attributes, events and links end with the one that reaches this size.
)

// These are the estimated bytes of a span, and of one of its attributes, events or links, without their texts.
const spanOverhead, partOverhead = 512, 96

const traceIDBytes, spanIDBytes = 16, 8

// Ref names a span. Both ids are lower-case hexadecimal.
type Ref struct{ TraceID, SpanID string }

// Process is the sender of a span.
type Process struct{ Service, Instance string }

// Attribute is a key with its value as text.
type Attribute struct{ Key, Value string }

// Event is a moment within a span.
type Event struct {
	Name       string
	At         time.Time
	Attributes []Attribute
}

// Span is a received span. It does not change once it is in a Store.
type Span struct {
	Ref
	Process

	ParentID   string // It is empty for the root of a trace.
	Name       string
	Start, End time.Time // End is never before Start.
	Failed     bool
	Status     string // It describes the failure.
	Attributes []Attribute
	Events     []Event
	Links      []Ref
	Omitted    int // It counts the attributes, events and links that the sender or the receiver has left out.

	rare  bool // The span marks a rare event, such as an election.
	bytes int
}

// Duration returns how long the span lasted.
func (s *Span) Duration() time.Duration { return s.End.Sub(s.Start) }

// Value returns the value of an attribute, or "".
func (s *Span) Value(key string) string {
	for _, a := range s.Attributes {
		if a.Key == key {
			return a.Value
		}
	}
	return ""
}

// Subject returns the topic of a message's span, or the table and the entry of a change's span, or "".
func (s *Span) Subject() string {
	if table := s.Value("tandem.config.table"); table != "" {
		return strings.TrimSuffix(table+": "+s.Value("tandem.config.entry"), ": ")
	}
	return cmp.Or(s.Value("messaging.destination.name"), s.Value("topic"))
}

func processOf(resource []*commonv1.KeyValue) Process {
	return Process{
		Service:  cmp.Or(shortened(valueOf(resource, "service.name").GetStringValue(), maxNameBytes), "unknown service"),
		Instance: shortened(valueOf(resource, "service.instance.id").GetStringValue(), maxNameBytes),
	}
}

func valueOf(attributes []*commonv1.KeyValue, key string) *commonv1.AnyValue {
	for _, a := range attributes {
		if a.GetKey() == key {
			return a.GetValue()
		}
	}
	return nil
}

// spanOf converts a span of OTLP. It returns nil if the span has no valid ids or times.
func spanOf(process Process, p *tracev1.Span) *Span {
	ref, valid := refOf(p.GetTraceId(), p.GetSpanId())
	start := p.GetStartTimeUnixNano()
	end := max(start, p.GetEndTimeUnixNano())
	if !valid || start == 0 || end > math.MaxInt64 {
		return nil
	}
	s := &Span{
		Ref: ref, Process: process, ParentID: idOf(p.GetParentSpanId(), spanIDBytes),
		Name:  cmp.Or(shortened(p.GetName(), maxNameBytes), "unnamed span"),
		Start: time.Unix(0, int64(start)), End: time.Unix(0, int64(end)),
		Failed:  p.GetStatus().GetCode() == tracev1.Status_STATUS_CODE_ERROR,
		Status:  shortened(p.GetStatus().GetMessage(), maxValueBytes),
		Omitted: int(p.GetDroppedAttributesCount()) + int(p.GetDroppedEventsCount()) + int(p.GetDroppedLinksCount()),
		rare:    valueOf(p.GetAttributes(), string(tracing.EventKey)) != nil,
	}
	s.bytes = spanOverhead + len(s.Name) + len(s.Status) + len(s.Service) + len(s.Instance)
	s.Attributes = s.admitAttributes(p.GetAttributes())
	for _, link := range p.GetLinks() {
		if to, valid := refOf(link.GetTraceId(), link.GetSpanId()); valid && s.admit(len(to.TraceID)+len(to.SpanID)) {
			s.Links = append(s.Links, to)
		}
	}
	for _, event := range p.GetEvents() {
		if name := shortened(event.GetName(), maxNameBytes); s.admit(len(name)) {
			at := time.Unix(0, int64(min(max(event.GetTimeUnixNano(), start), end)))
			s.Events = append(s.Events, Event{Name: name, At: at, Attributes: s.admitAttributes(event.GetAttributes())})
		}
	}
	return s
}

// admit reports whether the span has room for a further attribute, event or link, and counts it either way.
func (s *Span) admit(textBytes int) bool {
	if s.bytes >= maxSpanBytes {
		s.Omitted++
		return false
	}
	s.bytes += partOverhead + textBytes
	return true
}

func (s *Span) admitAttributes(attributes []*commonv1.KeyValue) (kept []Attribute) {
	for _, a := range attributes {
		key, value := shortened(a.GetKey(), maxNameBytes), textOf(a.GetValue())
		if s.admit(len(key) + len(value)) {
			kept = append(kept, Attribute{key, value})
		}
	}
	return kept
}

func refOf(traceID, spanID []byte) (_ Ref, valid bool) {
	ref := Ref{idOf(traceID, traceIDBytes), idOf(spanID, spanIDBytes)}
	return ref, ref.TraceID != "" && ref.SpanID != ""
}

// idOf returns an id as text, or "" if it has another length or consists of zeros.
func idOf(id []byte, length int) string {
	if len(id) != length || slices.Max(id) == 0 {
		return ""
	}
	return hex.EncodeToString(id)
}

// textOf writes a value as a text of bounded length. The decoder has bounded the depth of nested values.
func textOf(value *commonv1.AnyValue) string {
	var text string
	var parts []string
	switch v := value.GetValue().(type) {
	case *commonv1.AnyValue_StringValue:
		text = v.StringValue
	case *commonv1.AnyValue_BoolValue:
		text = strconv.FormatBool(v.BoolValue)
	case *commonv1.AnyValue_IntValue:
		text = strconv.FormatInt(v.IntValue, 10)
	case *commonv1.AnyValue_DoubleValue:
		text = strconv.FormatFloat(v.DoubleValue, 'g', -1, 64)
	case *commonv1.AnyValue_BytesValue:
		text = hex.EncodeToString(v.BytesValue)
	case *commonv1.AnyValue_ArrayValue:
		for _, element := range v.ArrayValue.GetValues() {
			parts = append(parts, textOf(element))
		}
		text = "[" + strings.Join(parts, ", ") + "]"
	case *commonv1.AnyValue_KvlistValue:
		for _, pair := range v.KvlistValue.GetValues() {
			parts = append(parts, pair.GetKey()+": "+textOf(pair.GetValue()))
		}
		text = "{" + strings.Join(parts, ", ") + "}"
	}
	return shortened(text, maxValueBytes)
}

// shortened returns a text of at most limit bytes. A shortened text is a copy, so the long one can be freed.
func shortened(text string, limit int) string {
	const ellipsis = "…"
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit-len(ellipsis)], "") + ellipsis
}
