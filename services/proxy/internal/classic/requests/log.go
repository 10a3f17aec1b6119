package requests

import (
	"context"
	"fmt"
	"log/slog"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/usage"
)

// LogFailure logs an error that concerns no particular client, unless it is nil.
func (e *Env) LogFailure(what string, err error) { e.logFailure(what, "", err) }

// LogFailure logs an error that the connection's client does not get, unless it is nil.
func (c *Conn) LogFailure(what string, err error) { c.Env.logFailure(what, c.RemoteAddrText, err) }

// LogFailure logs an error that the request's answer does not show, unless it is nil.
func (r *Request) LogFailure(what string, err error) { r.Conn.LogFailure(what, err) }

// logFailure logs an outage as Info, as each change of the master brings one, and the polls of the broker group warn if
// it lasts.
func (e *Env) logFailure(what, client string, err error) {
	if err == nil || e.Transport.IsStopping() {
		return
	}
	level := logLevelOf(err)
	if core.Outage(err) {
		level = slog.LevelInfo
	}
	e.logThrottled(core.Outcome{Method: what, Code: CodeOf(err).String()}, client, err, level)
}

// RecordEarlyRefusal measures and logs a refusal that is answered without Conclude, because it must cost little.
func (r *Request) RecordEarlyRefusal(code wire.Code) {
	e, outcome := r.Conn.Env, core.Outcome{Method: r.Type.Name, Code: code.String()}
	e.Core.Measure(context.Background(), outcome, 0)
	r.Conn.Usage.LastCounter().Refused(usage.FailedSend)
	e.logThrottled(outcome, r.Conn.RemoteAddrText, r.Refusal, logLevelOf(r.Refusal))
}

// logLevelOf is Warn for the failures that are not the client's fault.
func logLevelOf(err error) slog.Level {
	class := errdefs.ClassOf(err)
	if core.Outage(err) || class == errdefs.ResourceExhausted || class == errdefs.DataLoss {
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// logThrottled reports a failure, unless one like it was just reported.
func (e *Env) logThrottled(o core.Outcome, client string, err error, level slog.Level) {
	if !e.Core.MayLog(o) {
		return
	}
	e.Log.LogAttrs(context.Background(), level, "request of a classic client failed",
		slog.String("method", o.Method), slog.String("code", o.Code), slog.String("client", client),
		slog.String("error", fmt.Sprintf("%.2048s", err)))
}

// ServerSpan has the options for the span of a request.
var ServerSpan = []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindServer)}

// StartAdminChangeSpan begins the trace of an operator's change, such as mqadmin's updateTopic.
func (r *Request) StartAdminChangeSpan(ctx context.Context) (context.Context, trace.Span) {
	return tracing.StartEvent(ctx, r.Conn.Env.Tracer, r.Type.Name, ServerSpan...)
}

// EndSpan ends the span of a request with its outcome.
func EndSpan(span trace.Span, a wire.Answer, err error) {
	defer span.End()
	span.SetAttributes(attribute.String("rpc.system.name", "remoting"),
		attribute.String("network.protocol.name", "remoting"))
	switch {
	case err != nil:
		tracing.Fail(span, CodeOf(err).String(), RemarkOf(err))
	case a.Code != wire.Success:
		tracing.Fail(span, a.Code.String(), a.Remark)
	}
}
