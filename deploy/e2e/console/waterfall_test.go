package console

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"
	"time"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

const spanMarkup = `"></title></svg><img src=x onerror=alert(1)><script>alert(2)</script>`

// madeSpan returns a span whose ids repeat one byte. Its times are milliseconds after a fixed moment.
func madeSpan(trace, id, parent byte, name string, from, to uint64) *tracev1.Span {
	origin := uint64(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixNano())
	return &tracev1.Span{
		TraceId: bytes.Repeat([]byte{trace}, 16), SpanId: bytes.Repeat([]byte{id}, 8),
		ParentSpanId: bytes.Repeat([]byte{parent}, 8), Name: name,
		StartTimeUnixNano: origin + from*1e6, EndTimeUnixNano: origin + to*1e6,
	}
}

func attribute(key, value string) []*commonv1.KeyValue {
	text := &commonv1.AnyValue_StringValue{StringValue: value}
	return []*commonv1.KeyValue{{Key: key, Value: &commonv1.AnyValue{Value: text}}}
}

// export sends spans by OTLP over HTTP.
func export(t *testing.T, receiver, service string, spans ...*tracev1.Span) {
	t.Helper()
	body, err := proto.Marshal(&tracev1.TracesData{ResourceSpans: []*tracev1.ResourceSpans{{
		Resource:   &resourcev1.Resource{Attributes: attribute("service.name", service)},
		ScopeSpans: []*tracev1.ScopeSpans{{Spans: spans}},
	}}})
	must(t, err)
	response, err := http.Post(receiver+"/v1/traces", "application/x-protobuf", bytes.NewReader(body))
	must(t, err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Fatalf("the receiver answers %s", response.Status)
	}
}

func rowOf(span *tracev1.Span) string { return fmt.Sprintf("#span-%x", span.GetSpanId()) }

// drawn checks the indentation of a span, and where the browser has drawn its bar, in percent of the axis.
func (b *browser) drawn(span *tracev1.Span, depth, from, to int) {
	b.t.Helper()
	got := eval[[2]int](b, fmt.Sprintf(`{
		const [lane, bar] = [" .lane", " .span-bar"].map(s => document.querySelector(%s + s).getBoundingClientRect());
		[bar.left, bar.right].map(x => Math.round(100 * (x - lane.left) / lane.width));
	}`, js(rowOf(span))))
	if indents := b.count(rowOf(span) + " .indent"); got != [2]int{from, to} || indents != depth {
		b.t.Errorf("%s is at %v with depth %d, want [%d %d] with %d", span.GetName(), got, indents, from, to, depth)
	}
}

// testWaterfall sends spans as an application would, and looks at their lists and waterfalls.
func testWaterfall(b *browser, receiver string) {
	t := b.t
	root, marked := madeSpan(1, 1, 0, "shop checkout", 0, 200), madeSpan(1, 2, 1, spanMarkup, 50, 150)
	child, orphan := madeSpan(1, 3, 2, "charge", 100, 150), madeSpan(1, 4, 5, "reserve", 20, 40)
	batch, hostile := madeSpan(2, 6, 0, "shop batch", 1, 2), madeSpan(3, 7, 0, "shop "+spanMarkup, 2, 12)
	marked.Attributes = attribute("key"+spanMarkup, "value"+spanMarkup)
	marked.Status = &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR, Message: "error" + spanMarkup}
	marked.Events = []*tracev1.Span_Event{{Name: "event" + spanMarkup, TimeUnixNano: child.GetStartTimeUnixNano()}}
	child.Attributes = attribute("tandem.peer.id", "n1")
	batch.Attributes = attribute("tandem.trace.event", "true")
	batch.Links = []*tracev1.Span_Link{{TraceId: marked.GetTraceId(), SpanId: marked.GetSpanId()}}
	export(t, receiver, "service"+spanMarkup, marked, hostile)
	export(t, receiver, "shop", root, child, batch)
	noMarkup := func() {
		if n := b.count("main img, main script"); n > 0 {
			t.Errorf("the markup has become %d elements", n)
		}
	}
	for list, want := range map[string]string{
		"":       hostile.GetName() + "\nshop batch\nshop checkout",
		"slow":   "shop checkout\n" + hostile.GetName() + "\nshop batch",
		"failed": "shop checkout",
		"events": "shop batch",
	} {
		b.visit("/traces?q=shop&list=" + list)
		if got := b.text("tbody a"); got != want {
			t.Errorf("the list %q has %q, want %q", list, got, want)
		}
		noMarkup()
	}
	b.visit("/traces")
	b.shoot("traces")
	b.fill("[name=q]", "charge")
	b.await("the search", textOf("tbody a")+` === "shop checkout"`)
	export(t, receiver, "shop", orphan)
	b.follow("tbody a")
	b.shows("h1", "a step failed")
	b.shows(".notice", "The parent of 1 span is missing")
	b.click(rowOf(marked) + " summary")

	export(t, receiver, "shop", madeSpan(1, 5, 1, "late parent", 10, 44))
	b.awaitText("#waterfall", "late parent")
	if b.count(".notice") != 0 || b.count(".span[open]") != 1 {
		t.Errorf("after the late span, the page shows:\n%s", b.text("main"))
	}
	b.shows(rowOf(marked)+" summary", spanMarkup, "service"+spanMarkup, "failed", "100 ms")
	b.shows(rowOf(marked), "key"+spanMarkup, "value"+spanMarkup, "error"+spanMarkup, "event"+spanMarkup, "Linked from")
	b.shows(rowOf(child), "charge peer n1")
	b.drawn(root, 0, 0, 100)
	b.drawn(marked, 1, 25, 75)
	b.drawn(orphan, 2, 10, 20)
	noMarkup()
	b.shoot("trace-markup")

	b.follow(rowOf(marked) + " .related")
	b.shows(".selected", "shop batch", "Links to", spanMarkup)
	b.follow(".selected .related")
	b.follow(".selected .zoom")
	b.shows(".title", "2 spans in 100 ms")
	b.drawn(child, 1, 50, 100)
	if status := b.open("/trace?id=unknown"); status != 404 {
		t.Errorf("an unknown trace has the status %d", status)
	}
}
