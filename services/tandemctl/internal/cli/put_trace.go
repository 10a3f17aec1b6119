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
		t.nameTrace(t.a)
	}
	t.row(r)
	t.rowsTrace = r.GetTraceId()
	if !t.shareTraces {
		t.nameTrace(t.a)
	}
}

// traceNames holds the ids of the traces that `put` and `ledger append` print.
type traceNames struct {
	firstTrace string // the first trace that an answer has named
	rowsTrace  string // the trace of the last rows, until it is printed
}

// nameTrace prints the id of a trace after the last of its rows. It writes to stderr, as scripts read the table.
func (t *traceNames) nameTrace(a *app) {
	if t.rowsTrace != "" {
		sayf(a.errOut, "trace %s\n", t.rowsTrace)
		t.rowsTrace = ""
	}
}

// reportTrace says so if --trace had no effect on the node in a role, or names the first trace if no row has done so.
func (t *traceNames) reportTrace(a *app, role string, quiet bool, answers int) {
	if quiet && t.firstTrace != "" {
		sayf(a.errOut, "trace %s\n", t.firstTrace)
	}
	if answers > 0 && t.firstTrace == "" {
		sayf(a.errOut, "tandemctl: the %s has recorded no trace\n", role)
		a.advise(untracedAdvice)
	}
}
