// Package tracing says which work belongs to which trace. The services and the Go client share it.
//
//	sends and appends                       begin a trace if the ratio of samples chooses them, or after Request
//	elections, catch-ups, admin changes     begin a trace whatever the ratio is, at a bounded rate: StartEvent
//	the steps of such work                  have a span only within a recorded trace: StartStep
//	polls and heartbeats                    have no span: Untraced
//
// Where work goes on in another process without a call of its own, Parent and WithParent carry its trace as text.
// Without a recorded trace, StartStep, End and Parent allocate nothing.
//
// What this package does not do: it neither samples nor exports. Package telemetry does, and its TRACES.md lists the
// spans.
package tracing
