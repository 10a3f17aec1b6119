package cli

import (
	"context"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/tracing"
)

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

// reportUntraced says that --trace had no effect.
func (t *tally) reportUntraced() {
	if t.total > 0 && t.firstTrace == "" {
		say(t.a.errOut, "tandemctl: the master has recorded no trace")
		t.a.advise("set telemetry.exporter and telemetry.endpoint on the nodes, or start the playground with --traces")
	}
}
