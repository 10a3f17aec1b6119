package traces

import (
	"encoding/binary"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
)

var testTime = time.Unix(1_800_000_000, 0)

func traceID(n int) string { return fmt.Sprintf("%032x", n) }

// newSpan returns a span of one millisecond, which is named after its id. Higher ids start later.
func newSpan(trace, id, parent int) *tracev1.Span {
	start := uint64(testTime.Add(-time.Minute).UnixNano()) + uint64(trace+id)
	return &tracev1.Span{
		TraceId: binary.BigEndian.AppendUint64(make([]byte, 8), uint64(trace)), Name: fmt.Sprint("s", id),
		SpanId:            binary.BigEndian.AppendUint64(nil, uint64(id)),
		ParentSpanId:      binary.BigEndian.AppendUint64(nil, uint64(parent)),
		StartTimeUnixNano: start, EndTimeUnixNano: start + 1e6,
	}
}

func attributes(key, value string) []*commonv1.KeyValue {
	text := &commonv1.AnyValue_StringValue{StringValue: value}
	return []*commonv1.KeyValue{{Key: key, Value: &commonv1.AnyValue{Value: text}}}
}

func requestOf(spans ...*tracev1.Span) *collectorv1.ExportTraceServiceRequest {
	return &collectorv1.ExportTraceServiceRequest{
		ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: spans}}}},
	}
}

func send(s *Store, spans ...*tracev1.Span) (rejected int64) {
	return s.Receive(requestOf(spans...), testTime).GetPartialSuccess().GetRejectedSpans()
}

// checkStore compares the store's figures with its content and its limits.
func checkStore(t *testing.T, s *Store) {
	t.Helper()
	var sum size
	for _, trace := range s.Recent() {
		for _, row := range trace.Tree() {
			sum = sum.plus(size{1, row.bytes})
			if row.Duration() < 0 || s.Span(row.Ref) != row.Span {
				t.Fatalf("the span %+v has a negative duration, or is not in the index", row.Span)
			}
		}
	}
	if sum != s.used || sum.spans != len(s.spans) || sum.exceeds(s.limit) {
		t.Fatalf("the trees have %v, the store counts %v and %d, the limit is %v", sum, s.used, len(s.spans), s.limit)
	}
}

func TestAFloodRemovesOnlyOldTracesOfItsOwnClass(t *testing.T) {
	for _, limit := range []size{{spans: 101, bytes: 1 << 30}, {spans: 1 << 30, bytes: 50_000}} {
		s := NewStore()
		s.limit = limit
		failed, slow, rare := newSpan(1, 1, 0), newSpan(2, 1, 0), newSpan(3, 1, 0)
		failed.Status = &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR}
		slow.EndTimeUnixNano += 2e9
		rare.Attributes = attributes("tandem.trace.event", "true")
		send(s, newSpan(1, 2, 1), newSpan(2, 2, 1), newSpan(3, 2, 1), failed, slow, rare)
		for trace := 4; trace <= 1000; trace++ {
			root := newSpan(trace, 1, 0)
			root.EndTimeUnixNano += uint64(trace%2) * 2e8 // Every other send is slowed by the flood.
			send(s, newSpan(trace, 2, 1), root)
		}
		for id, want := range map[int]bool{1: true, 2: true, 3: true, 4: false, 5: false, 999: true, 1000: true} {
			if _, found := s.Trace(traceID(id)); found != want {
				t.Errorf("limit %v: trace %d is kept: %v", limit, id, found)
			}
		}
		if stats := s.Stats(); stats.Spans != 2*stats.Traces || stats.Traces+stats.RemovedTraces != 1000 {
			t.Errorf("limit %v: traces were not removed as a unit: %+v", limit, stats)
		}
		checkStore(t, s)
	}
}

func TestALargeTraceKeepsItsRootAndItsFailure(t *testing.T) {
	for _, limit := range []size{{spans: 2, bytes: 1 << 20}, {spans: 100, bytes: 3 * spanOverhead}} {
		s := NewStore()
		s.traceLimit = limit
		failed := newSpan(1, 4, 1)
		failed.Status = &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR}
		twice := newSpan(1, 2, 1)
		rejected := send(s, twice, twice, newSpan(1, 3, 1), failed, newSpan(1, 1, 0), newSpan(1, 5, 0), twice)
		got, _ := s.Trace(traceID(1))
		if rejected != 2 || got.Dropped != 2 || outline(got) != "s1 .s2 .s3" || got.First.Name != "s1" || !got.Failed {
			t.Errorf("limit %v: %d spans are rejected, and the trace is %s: %+v", limit, rejected, outline(got), got)
		}
		checkStore(t, s)
	}
}

func TestWrongIDsAndTimes(t *testing.T) {
	s := NewStore()
	for name, spoil := range map[string]func(*tracev1.Span){
		"no trace id":      func(p *tracev1.Span) { p.TraceId = nil },
		"a trace id of 0":  func(p *tracev1.Span) { clear(p.GetTraceId()) },
		"a long span id":   func(p *tracev1.Span) { p.SpanId = p.GetTraceId() },
		"no start":         func(p *tracev1.Span) { p.StartTimeUnixNano = 0 },
		"an enormous time": func(p *tracev1.Span) { p.EndTimeUnixNano = math.MaxUint64 },
	} {
		span := newSpan(1, 1, 0)
		if spoil(span); send(s, span) != 1 {
			t.Errorf("a span with %s is accepted", name)
		}
	}
	future := newSpan(2, 1, 0)
	future.StartTimeUnixNano = math.MaxInt64 // It also ends before it starts.
	s.Receive(requestOf(future), testTime.Add(-time.Hour))
	send(s, newSpan(3, 1, 0))
	if all := s.Recent(); len(all) != 2 || all[0].ID != traceID(3) || all[1].Longest != 0 || s.Stats().InvalidSpans != 5 {
		t.Errorf("the store has %+v, and counts %+v", all, s.Stats())
	}
}

func TestASpanIsBounded(t *testing.T) {
	long, p := strings.Repeat("ü", 5000), newSpan(1, 1, 0)
	p.Name, p.Status, p.Attributes = long, &tracev1.Status{Message: long}, slices.Repeat(attributes(long, long), 500)
	p.Events, p.DroppedLinksCount = []*tracev1.Span_Event{{Name: long}}, 2
	s := spanOf(processOf(attributes("service.name", long)), p)
	for _, text := range []string{s.Name, s.Service, s.Status, s.Attributes[0].Key, s.Attributes[0].Value} {
		if len(text) > maxValueBytes || !utf8.ValidString(text) || !strings.HasSuffix(text, "ü…") {
			t.Errorf("a long text becomes %q", text)
		}
	}
	if s.bytes > maxSpanBytes+2*maxValueBytes || len(s.Attributes)+s.Omitted != 503 {
		t.Errorf("the span has %d bytes and %d attributes, and omits %d parts", s.bytes, len(s.Attributes), s.Omitted)
	}
}

func TestTheEstimatedBytesCoverTheHeap(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	s, before := NewStore(), heap()
	for i := range 10_000 {
		p := newSpan(1+i/4, 1+i%4, 0)
		p.Attributes = slices.Repeat(attributes("key", strings.Repeat("v", 2*maxValueBytes)), i%2)
		send(s, p)
	}
	if grown, estimate := heap()-before, s.Stats().Bytes; grown > estimate*5/4 {
		t.Errorf("the heap has grown by %d bytes, but the estimate is %d", grown, estimate)
	}
}

// outline writes a dot for each level of a span, and a question mark after an orphan.
func outline(t Trace) string {
	var rows []string
	for _, row := range t.Tree() {
		rows = append(rows, strings.Repeat(".", row.Depth)+row.Name+map[bool]string{true: "?"}[row.Orphan])
	}
	return strings.Join(rows, " ")
}

func TestTree(t *testing.T) {
	for want, parents := range map[string]map[int]int{
		"s1 .s2 ..s4 .s3": {1: 0, 2: 1, 3: 1, 4: 2},
		"s2 .s1":          {1: 2, 2: 0},
		"s1 s2? .s3":      {1: 0, 2: 9, 3: 2},
		"s1?":             {1: 1},
		"s4 s1? .s2 ..s3": {1: 3, 2: 1, 3: 2, 4: 0},
	} {
		s := NewStore()
		for id, parent := range parents {
			send(s, newSpan(1, id, parent))
		}
		if got := outline(s.Recent()[0]); got != want {
			t.Errorf("the parents %v give %q, want %q", parents, got, want)
		}
	}
}

func TestAnInstantStepComesBeforeItsSuccessor(t *testing.T) {
	s, next, instant := NewStore(), newSpan(1, 2, 1), newSpan(1, 3, 1)
	instant.StartTimeUnixNano, instant.EndTimeUnixNano = next.GetStartTimeUnixNano(), next.GetStartTimeUnixNano()
	send(s, newSpan(1, 1, 0), next, instant)
	if got := outline(s.Recent()[0]); got != "s1 .s3 .s2" {
		t.Errorf("the tree is %q", got)
	}
}

func TestSearchAndLinks(t *testing.T) {
	s, put, batch := NewStore(), newSpan(0xab, 1, 0), newSpan(2, 7, 0)
	put.Name, put.Attributes = "Wait for slaves", attributes("messaging.message.id", "C0FFEE")
	put.Events = []*tracev1.Span_Event{{Attributes: attributes("messaging.message.id", "BEEF")}}
	batch.Links = []*tracev1.Span_Link{{TraceId: put.GetTraceId(), SpanId: put.GetSpanId()}, {}}
	send(s, put, batch)
	trace, _ := s.Trace(traceID(0xab))
	for query, want := range map[string]bool{
		strings.ToUpper(trace.ID): true, "wait FOR": true, "c0ffee": true, "BEEF": true, "C0F": false, "s7": false,
	} {
		if trace.Matches(query) != want {
			t.Errorf("the query %q matches: %v", query, !want)
		}
	}
	if from := s.LinksTo(trace.ID)[trace.First.SpanID]; len(from) != 1 || s.Span(from[0]).Name != "s7" {
		t.Errorf("the span is linked from %v", from)
	}
}
