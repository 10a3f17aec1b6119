package cli

import (
	"context"
	"crypto/rand"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/client"
)

// withTrace returns a context whose calls are of a new, sampled trace. Nodes follow that, whatever their sampleRatio.
func withTrace(ctx context.Context) context.Context {
	c := trace.SpanContextConfig{TraceFlags: trace.FlagsSampled}
	_, _ = rand.Read(c.TraceID[:]) // never fails; crypto/rand ends the process instead
	_, _ = rand.Read(c.SpanID[:])
	return trace.ContextWithSpanContext(ctx, trace.NewSpanContext(c))
}

// tracedRow prints a row. The id of a trace follows the last of its rows.
func (t *tally) tracedRow(r *client.Result) {
	if r.GetTraceId() != t.rowsTrace {
		t.nameTrace()
	}
	t.row(r)
	t.rowsTrace = r.GetTraceId()
	if !t.shareTraces {
		t.nameTrace()
	}
}

// nameTrace writes to stderr, as scripts read the table.
func (t *tally) nameTrace() {
	if t.rowsTrace != "" {
		sayf(t.a.errOut, "trace %s\n", t.rowsTrace)
		t.rowsTrace = ""
	}
}

// reportUntraced says that --trace had no effect.
func (t *tally) reportUntraced() {
	if t.total > 0 && !t.traced {
		say(t.a.errOut, "tandemctl: the master has recorded no trace")
		t.a.advise("set telemetry.exporter and telemetry.endpoint on the nodes")
	}
}
