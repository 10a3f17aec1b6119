// Package sampling decides which traces a service records, before OpenTelemetry's SDK allocates anything for them.
//
// A span follows its parent. Without a parent, a requested trace is recorded, a rare event is recorded at a bounded
// rate, and other work is drawn by the ratio. Work that is not drawn goes on as tracing.Untraced. A send that
// then proves slow, or fails, gets a late trace.
//
// What this package does not do: it reads no settings and exports nothing. Package telemetry does both.
package sampling
