// Package spantest collects the spans of services for tests and harnesses, and shows their traces as trees.
//
// A Recorder takes spans in three ways: Listen receives OTLP from other processes, Writer is the SpanWriter of a whole
// service in this process, and Provider is for the test of one package. Several processes share one Recorder.
//
// What this package does not do: it bounds no memory.
package spantest
