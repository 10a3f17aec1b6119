package grpcx

import (
	"context"
	"testing"
	"testing/synctest"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/internal/sampling"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
	"github.com/tandemlog/tandem/pkg/tracing"
)

const (
	putMethod    = "/tandem.storage.v1.MessageService/Put"
	getMethod    = "/tandem.storage.v1.MessageService/Get"
	createMethod = "/tandem.configsync.v1.TopicService/CreateTopic"
	appendMethod = "/tandem.ledger.v1.LedgerService/Append"
)

func serviceProviders(spans *spantest.Recorder, rules sampling.Rules) Providers {
	return Providers{
		TracerProvider: &sampling.Provider{TracerProvider: spans.Provider("node"), Sampler: sampling.New(rules)},
	}
}

// arriving returns the context in which a server sees a call that a client's handler has tagged.
func arriving(tagged context.Context) context.Context {
	headers, _ := metadata.FromOutgoingContext(tagged)
	return metadata.NewIncomingContext(context.Background(), headers)
}

func TestAnUnsampledCallIsOnlyMeasured(t *testing.T) {
	for _, method := range []string{putMethod, getMethod, appendMethod} {
		spans, reader := &spantest.Recorder{}, sdkmetric.NewManualReader()
		p := serviceProviders(spans, sampling.Rules{})
		info, end := &stats.RPCTagInfo{FullMethodName: method}, &stats.End{}
		untraced := arriving(p.clientHandler().TagRPC(tracing.Untraced(t.Context()), info))
		p.MeterProvider = sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))
		o := newObserver(p)
		for _, ctx := range []context.Context{t.Context(), untraced} {
			if n := testing.AllocsPerRun(99, func() { o.HandleRPC(o.TagRPC(ctx, info), end) }); n > 4 {
				t.Errorf("%s allocates %v times", method, n)
			}
		}
		var got metricdata.ResourceMetrics
		if err := reader.Collect(t.Context(), &got); err != nil {
			t.Fatal(err)
		}
		calls := got.ScopeMetrics[0].Metrics[0].Data.(metricdata.Histogram[float64]).DataPoints[0].Count
		if calls != 200 || len(spans.Spans()) > 0 || !isUntraced(o.TagRPC(untraced, info)) {
			t.Errorf("%s: %d calls are counted, with the spans %v", method, calls, spans.Spans())
		}
	}
}

func TestACallIsDrawnOnce(t *testing.T) {
	o := newObserver(serviceProviders(&spantest.Recorder{}, sampling.Rules{Ratio: 1, PerSecond: 1}))
	if !tracing.Recorded(o.TagRPC(t.Context(), &stats.RPCTagInfo{FullMethodName: appendMethod})) {
		t.Error("the only trace of this second is not recorded")
	}
}

func TestAChangeIsARareEvent(t *testing.T) {
	const unsampled = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00"
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			ratio  float64
			parent string
			want   int
		}{{0, "", 20}, {0, unsampled, 20}, {1, "", 50}, {1, untracedParent, 0}} {
			o, got := newObserver(serviceProviders(&spantest.Recorder{}, sampling.Rules{Ratio: c.ratio})), 0
			ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs(parentHeader, c.parent))
			for range 50 {
				if tracing.Recorded(o.TagRPC(ctx, &stats.RPCTagInfo{FullMethodName: createMethod})) {
					got++
				}
			}
			if got != c.want {
				t.Errorf("%+v: %d changes are recorded", c, got)
			}
		}
	})
}

func TestARefusedStepOfAServiceHasNotFailed(t *testing.T) {
	for _, c := range []struct {
		ofService bool
		class     errdefs.Class
		status    string
	}{{true, errdefs.AlreadyExists, ""}, {true, errdefs.Unavailable, "ERROR"}, {false, errdefs.AlreadyExists, "ERROR"}} {
		spans, info := &spantest.Recorder{}, &stats.RPCTagInfo{FullMethodName: createMethod}
		p, err := serviceProviders(spans, sampling.Rules{Ratio: 1}), errdefs.New(c.class, "REFUSED", "refused")
		server := newObserver(p)
		if !c.ofService {
			p.TracerProvider = spans.Provider("application")
		}
		ctx, operation := p.TracerProvider.Tracer("").Start(t.Context(), "operation")
		client := p.clientHandler()
		calling := client.TagRPC(ctx, info)
		called := server.TagRPC(arriving(calling), info)
		markFailure(called, createMethod, err)
		server.HandleRPC(called, &stats.End{Error: ToStatus(err)})
		client.HandleRPC(calling, &stats.End{Error: ToStatus(err)})
		operation.End()
		spans.AwaitTree(t, "operation\n CreateTopic | "+c.status+"\n  CreateTopic | "+c.status)
	}
}
