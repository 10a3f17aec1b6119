// Package traces has only tests: real programs, as separate services and as brokers, export their spans over OTLP, and
// the tests hold the trees that span several services.
package traces
