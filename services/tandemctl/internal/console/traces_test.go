package console

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/tandemctl/internal/traces"
)

var nodeErrors = map[string]error{
	"silent": errdefs.New(errdefs.Unavailable, "DOWN", "down"),
	"denies": errdefs.New(errdefs.PermissionDenied, "ACCESS_DENIED", "denied"),
}

// statusWith returns a status with a node for each word, which is an ACL mode or a key of nodeErrors.
func statusWith(nodes string) *admin.Status {
	s := &admin.Status{}
	for word := range strings.FieldsSeq(nodes) {
		s.Ledger = append(s.Ledger, diagnosis.Member{
			Addr: word, Err: nodeErrors[word], Status: &ledgerv1.StatusResponse{Rights: &authzv1.GuardStatus{Mode: word}},
		})
	}
	return s
}

func TestWhoSeesTraces(t *testing.T) {
	type step struct {
		nodes, answer string
		want          error
	}
	for account, steps := range map[string][]step{
		"": {
			{"silent", "yes", errAccessUnknown},
			{"off silent", "yes", nil},
			{"silent silent", "yes", nil},
			{"off denies", "yes", errOnlyAdmins},
			{"off silent", "yes", errOnlyAdmins},
			{"audit", "yes", errOnlyAdmins},
		},
		"ann": {
			{"enforce", "silent", errAccessUnknown},
			{"enforce", "yes", nil},
			{"silent", "silent", nil},
			{"audit off", "denies", errOnlyAdmins},
			{"silent", "silent", errOnlyAdmins},
			{"off", "denies", nil},
		},
	} {
		var access traceAccess
		now := time.Now()
		for _, step := range steps {
			now = now.Add(adminCheckPause)
			access.observe(statusWith(step.nodes))
			ask := func(context.Context, Login, string) error { return nodeErrors[step.answer] }
			if err := access.check(t.Context(), Login{Account: account}, ask, now); !errors.Is(err, step.want) {
				t.Errorf("account %q, %+v: %v", account, step, err)
			}
		}
	}
}

func TestBothPagesOfTracesNeedAnAdministrator(t *testing.T) {
	store, id, asked := traces.NewStore(), []byte("0123456789abcdef"), 0
	span := &tracev1.Span{
		TraceId: id, SpanId: id[:8], Name: "put salaries", StartTimeUnixNano: 1, EndTimeUnixNano: math.MaxInt64,
	}
	store.Receive(&collectorv1.ExportTraceServiceRequest{
		ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{span}}}}},
	}, time.Now())
	cluster := &accounts{secrets: map[string]string{"ann": "is-admin", "bob": "denies"}}
	h := newServer(Options{Traces: store, CheckAdmin: func(_ context.Context, login Login, _ string) error {
		asked++
		return nodeErrors[login.Secret]
	}}, cluster.start).handler()
	statuses := map[string]int{"": 303, logIn(t, h, "ann", "is-admin"): 200, logIn(t, h, "bob", "denies"): 403}
	for _, v := range cluster.views {
		v.traceAccess.observe(statusWith("enforce"))
	}
	began := time.Now()
	for cookie, want := range statuses {
		for _, path := range []string{"/traces", fmt.Sprintf("/trace?id=%x", id)} {
			w := call(h, "GET", path, "", "Cookie", cookie)
			if w.Code != want || strings.Contains(w.Body.String(), "salaries") != (want == 200) {
				t.Errorf("%s: want %d, got %d %s", path, want, w.Code, w.Body)
			}
		}
	}
	if asked != 2 && time.Since(began) < adminCheckPause {
		t.Errorf("the node was asked %d times about two accounts", asked)
	}
}

func TestRowsNameTheirTopicAndTable(t *testing.T) {
	for want, attributes := range map[string]map[string]string{
		"orders":         {"messaging.destination.name": "orders"},
		"topics: orders": {"tandem.config.table": "topics", "tandem.config.entry": "orders"},
	} {
		store, id := traces.NewStore(), []byte("0123456789abcdef")
		spans := []*tracev1.Span{
			{TraceId: id, SpanId: id[:8], Name: "call", StartTimeUnixNano: 1},
			{TraceId: id, SpanId: id[8:], ParentSpanId: id[:8], Name: "step", StartTimeUnixNano: 2},
		}
		for key, text := range attributes {
			value := &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: text}}
			spans[1].Attributes = append(spans[1].Attributes, &commonv1.KeyValue{Key: key, Value: value})
		}
		store.Receive(&collectorv1.ExportTraceServiceRequest{
			ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: spans}}}},
		}, time.Now())
		cluster := &accounts{secrets: map[string]string{"ann": "secret"}}
		h := newServer(Options{Traces: store}, cluster.start).handler()
		cookie := logIn(t, h, "ann", "secret")
		for _, v := range cluster.views {
			v.traceAccess.observe(statusWith("off"))
		}
		for _, path := range []string{"/traces?q=orders", fmt.Sprintf("/trace?id=%x", id)} {
			if w := call(h, "GET", path, "", "Cookie", cookie); !strings.Contains(w.Body.String(), "<small>"+want+"<") {
				t.Errorf("%s does not name %s: %s", path, want, w.Body)
			}
		}
	}
}

func TestWithoutAReceiverThePageSaysHowToStartOne(t *testing.T) {
	w := call(newServer(Options{}, new(accounts).start).handler(), "GET", "/traces", "")
	if w.Code != 200 || !strings.Contains(w.Body.String(), "--otlp-listen") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

func TestTimeAxis(t *testing.T) {
	for length, want := range map[time.Duration]string{
		0:                       "0 ms: 0 ms",
		42 * time.Microsecond:   "0.042 ms: 0 ms 0.01 ms 0.02 ms 0.03 ms",
		1534 * time.Microsecond: "1.53 ms: 0 ms 0.5 ms 1 ms",
		4021 * time.Millisecond: "4.02 s: 0 ms 1 s 2 s 3 s",
		math.MaxInt64:           "9223372037 s: 0 ms 2000000000 s 4000000000 s 6000000000 s 8000000000 s",
	} {
		got := elapsed(length) + ":"
		for _, tick := range (timeAxis{Length: length}).Ticks() {
			got += " " + elapsed(tick)
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestDroppedSpansAreReported(t *testing.T) {
	w := newWaterfall(traces.Trace{Spans: []*traces.Span{{Ref: traces.Ref{SpanID: "1"}}}, Dropped: 3}, "")
	if len(w.Notices) != 1 || !strings.Contains(w.Notices[0].Reason, "dropped 3 spans") {
		t.Errorf("the notices are %+v", w.Notices)
	}
}
