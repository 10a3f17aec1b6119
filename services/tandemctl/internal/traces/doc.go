// Package traces receives spans by OTLP and keeps the latest traces in memory, so that the console can show them.
//
// Serve is the receiver, a Store holds what it has received, and Trace.Tree orders the spans of one trace. Senders are
// not trusted: every size has a bound, and ids, parents and times may be wrong.
//
// What this package does not do: it writes nothing to a disk, forwards nothing, and authenticates no sender. The
// console decides who may see the traces.
package traces
