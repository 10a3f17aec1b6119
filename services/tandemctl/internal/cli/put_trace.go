package cli

import (
	"context"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/tracing"
)

const untracedAdvice = "the nodes need an exporter (telemetry.tracesExporter, or `playground --traces`), " +
	"and a sampler other than always_off"

// inTrace returns the context of the next send. With --trace, all sends join the trace that the first one has begun.
func (t *tally) inTrace(ctx context.Context) context.Context {
	if !tracing.Requested(ctx) {
		return ctx
	}
	return tracing.WithRoot(ctx, t.firstTrace)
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

// reportTrace says that --trace had no effect, or names the trace if no row has done so.
func (t *tally) reportTrace() {
	if t.quiet && t.firstTrace != "" {
		sayf(t.a.errOut, "trace %s\n", t.firstTrace)
	}
	if t.total > 0 && t.firstTrace == "" {
		say(t.a.errOut, "tandemctl: the master has recorded no trace")
		t.a.advise(untracedAdvice)
	}
}
