package telemetry_test

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/telemetry"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
	"github.com/tandemlog/tandem/pkg/tracing"
)

func TestTheSamplerOfTheEnvironment(t *testing.T) {
	for _, c := range []struct {
		name, arg       string
		ratio           float64
		sampled, warned bool
	}{
		{"", "", 1, true, false},
		{"always_off", "", 1, false, false},
		{"parentbased_always_off", "", 1, false, false},
		{"parentbased_traceidratio", "0", 1, false, false},
		{"parentbased_traceidratio", "", 1, true, false},
		{"traceidratio", "half", 1, true, true},
		{"jaeger_remote", "", 1, true, true},
		{"always_on", "", 0, false, true},
	} {
		t.Setenv("OTEL_TRACES_SAMPLER", c.name)
		t.Setenv("OTEL_TRACES_SAMPLER_ARG", c.arg)
		var log strings.Builder
		tel := open(t, telemetry.Config{
			Exporter: telemetry.Stdout, SampleRatio: c.ratio, SpanWriter: io.Discard, LogWriter: &log,
		})
		_, span := tel.TracerProvider.Tracer("test").Start(t.Context(), "put")
		err := tel.Shutdown(t.Context())
		if err != nil || span.SpanContext().IsSampled() != c.sampled || strings.Contains(log.String(), "is ignored") != c.warned {
			t.Errorf("%v: sampled %v, %v; log %q", c, span.SpanContext().IsSampled(), err, log.String())
		}
	}
}

func TestEventsAreRecordedAtAnyRatioAndAtABoundedRate(t *testing.T) {
	for _, c := range []struct {
		sampler string
		ratio   float64
		want    [3]int // of a flood of events, of a single event of another kind, and of a flood 30 s later
	}{
		{"", 0, [3]int{20, 1, 3}},
		{"", 1, [3]int{20, 1, 3}},
		{"always_off", 1, [3]int{}},
		{"always_off", 0, [3]int{}},
		{"parentbased_always_off", 1, [3]int{}},
	} {
		t.Setenv("OTEL_TRACES_SAMPLER", c.sampler)
		synctest.Test(t, func(t *testing.T) {
			tel := open(t, telemetry.Config{
				Exporter: telemetry.Stdout, SampleRatio: c.ratio, SpanWriter: io.Discard, LogWriter: io.Discard,
			})
			recorded := func(name string, events int) (n int) {
				for range events {
					if ctx, _ := tracing.StartEvent(t.Context(), tel.TracerProvider.Tracer(""), name); tracing.Recorded(ctx) {
						n++
					}
				}
				return n
			}
			got := [3]int{recorded("connection", 100), recorded("election", 1)}
			backoff.Sleep(t.Context(), 31*time.Second)
			got[2] = recorded("connection", 100)
			if err := tel.Shutdown(t.Context()); err != nil || got != c.want {
				t.Errorf("%v: got %v, %v", c, got, err)
			}
		})
	}
}

func TestTheServicesOfAProcessShareTheBoundOnTraces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		received := &spantest.Recorder{}
		tel := open(t, telemetry.Config{
			Exporter: telemetry.Stdout, SampleRatio: 1, MaxTracesPerSecond: 10, SpanWriter: received.Writer("node"),
		})
		for range 3 {
			backoff.Sleep(t.Context(), time.Second)
			spans(tel, 100)
			spans(tel.Part("proxy", tel.Logger), 100)
		}
		tracer := tel.TracerProvider.Tracer("")
		ctx, _ := tracing.StartEvent(t.Context(), tracer, "election")
		if _, step := tracer.Start(ctx, "vote"); !step.IsRecording() {
			t.Error("the bound holds back a rare event")
		}
		if err := tel.Shutdown(t.Context()); err != nil || len(received.Spans()) != 30 {
			t.Errorf("%d traces in three seconds, %v", len(received.Spans()), err)
		}
	})
}

func TestSlowAndFailedSendsAreTracedBesideABusyRatio(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tel := open(t, telemetry.Config{
			Exporter: telemetry.Stdout, SampleRatio: 1, MaxTracesPerSecond: 10, SlowSend: time.Second, SpanWriter: io.Discard,
		})
		tracer := tel.TracerProvider.Tracer("")
		isTraced := func(took time.Duration, failed bool) bool {
			_, span := tracing.StartLate(tracer, "send", time.Now().Add(-took), failed)
			return span != nil && span.IsRecording()
		}
		spans(tel, 100)
		if allocations := testing.AllocsPerRun(10, func() { isTraced(0, false) }); allocations > 0 || isTraced(0, false) {
			t.Errorf("a quick send has a trace, or %v allocations", allocations)
		}
		if !isTraced(time.Second, false) || !isTraced(0, true) {
			t.Error("the ratio has crowded a slow or failed send out")
		}
		if isTraced(time.Second, true) {
			t.Error("late traces exceed the bound")
		}
		if err := tel.Shutdown(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// heldWriter writes nothing until it is released.
type heldWriter struct {
	io.Writer
	released chan struct{}
}

func (w heldWriter) Write(p []byte) (int, error) {
	<-w.released
	return w.Writer.Write(p)
}

func TestAFloodOfSendsDisplacesNoEvent(t *testing.T) {
	received := &spantest.Recorder{}
	out := heldWriter{received.Writer("node"), make(chan struct{})}
	tel := open(t, telemetry.Config{Exporter: telemetry.Stdout, SampleRatio: 1, SpanWriter: out, LogWriter: io.Discard})
	spans(tel, 3000)
	tracer := tel.TracerProvider.Tracer("")
	ctx, election := tracing.StartEvent(t.Context(), tracer, "election")
	_, vote := tracing.StartStep(ctx, tracer, "vote")
	vote.End()
	election.End()
	close(out.released)
	received.AwaitTree(t, "election\n vote")
	if err := tel.Shutdown(t.Context()); err != nil || tel.DroppedSpans() == 0 {
		t.Errorf("%v, and %d spans were dropped", err, tel.DroppedSpans())
	}
}
