package main

import (
	"context"

	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
)

const tracesID = "traces"

// The name of a server that exports spans is the name of its form, withTraces, and one of traceSettings.
const (
	withTraces      = " tracing "
	frozenCollector = "1 to a frozen collector"
)

var (
	traceSettings = []string{"0.01", "1", frozenCollector}
	tracedSends   = lightLoad{name: "sends", play: flood{conns: 4, underWay: 64}.play}
)

func traceRows() (all []row) {
	for _, form := range []string{toServices, toBroker} {
		for _, setting := range traceSettings {
			for _, figure := range []string{perSecond, cpuEach, p99} {
				all = append(all, compare(tracesID, tracedSends.at(form+withTraces+setting), tracedSends.at(form), figure, 0))
			}
		}
	}
	return all
}

func traceProbes() (all []probe) {
	add := func(server string) {
		all = append(all, probe{tracedSends.at(server), tracedSends.measure(server), applications})
	}
	for _, form := range []string{toServices, toBroker} {
		add(form)
		for _, setting := range traceSettings {
			add(form + withTraces + setting)
		}
	}
	return all
}

// exportKeys starts a collector, and returns the keys of the processes that export to it with one of traceSettings.
func (v *revision) exportKeys(ctx context.Context, setting string) []string {
	listener := listen(ctx, &v.inPart)
	keys := []string{"telemetry.tracesExporter=otlp", "telemetry.endpoint=" + listener.Addr().String()}
	if setting == frozenCollector {
		return keys
	}
	// A real collector has other cores than the servers, so this one does not decode the spans.
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, call grpc.ServerStream) error {
		if err := call.RecvMsg(&emptypb.Empty{}); err != nil {
			return err
		}
		return call.SendMsg(&collectorv1.ExportTraceServiceResponse{})
	}))
	go func() {
		defer server.Stop()
		_ = server.Serve(listener) // It ends with the listener.
	}()
	return append(keys, "telemetry.sampleRatio="+setting)
}
